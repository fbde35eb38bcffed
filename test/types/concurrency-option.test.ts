/**
 * Tests that `concurrency` has one meaning.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, subscribe, workflow } from 'holdfast'
import { contract, edge, query } from 'holdfast/services'
import { z } from 'zod'

const stock = contract('stock', {
  count: query({ input: z.object({}), output: z.int() }),
  sold: event({ payload: z.string() }),
})
const deadline = '1s'
const run = async (): Promise<void> => {}

test('a number for concurrency is perInstance in every declaration', () => {
  for (const concurrency of [5, { perInstance: 5 }])
    assert.deepEqual(
      [
        job({ name: 'job', concurrency, run }).concurrency.perInstance,
        workflow({ name: 'flow', id: () => 'a', concurrency, run }).job.concurrency.perInstance,
        subscribe(stock.sold, run, { concurrency }).concurrency,
        edge(stock, { deadline, concurrency }).count.policy.edge.bulkhead.inFlightMax,
      ],
      [5, 5, 5, 5],
    )
})
