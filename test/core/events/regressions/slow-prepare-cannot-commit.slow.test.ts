/**
 * A prepare phase that succeeded just within its 10 seconds left only milliseconds to the transaction. The consumer
 * then reported that the database was unreachable, and called the vendor again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { event, subscribe, withPrepare } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { runScript } from '../../../support/scripted-simulation.ts'

const shop = contract('shop', {
  place: command({ input: z.array(z.string()) }),
  placed: event({ payload: z.string(), orderingKey: (id) => id }),
})

test('an event commits after a slow prepare phase, even if it has waited for the slot of another', async () => {
  const sent: string[] = []
  const declared = service(shop, sql({ migrations: new URL('./', import.meta.url) }), {
    handlers: { place: ({ emit, input }) => input.forEach((id) => emit.placed(id)) },
    subscriptions: [
      subscribe(
        shop.placed,
        withPrepare(
          async ({ event: id }) => {
            sent.push(id)
            await sleep(9_800)
          },
          () => sleep(500),
        ),
        { concurrency: 1 },
      ),
    ],
  })
  await runScript(system('store', { services: [declared] }), {}, async (cluster) => {
    await cluster.workload.client(shop).place(['a', 'b'])
    await sleep(25_000)

    assert.deepEqual(cluster.errors, [])
    assert.deepEqual(sent.toSorted(), ['a', 'b'])
    assert.deepEqual((await cluster.db.query('select from hf.waiting_event')).rows, [])
  })
})
