/**
 * A run that caught the failure of `Promise.all` was parked, unless the other step happened to be in flight.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, StepFailed, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { latency } from '../../../../examples/recipes/latency.ts'

const convert = job({
  name: 'convert',
  input: z.string(),
  run: ({ input, fail }) => (input === 'corrupt' ? fail('corrupt') : latency(3_000)),
})

test('a run completes whether the other step is a child, in flight or waiting for a retry', async () => {
  const undone: string[] = []
  const flow = workflow({
    name: 'flow',
    id: (id: string) => id,
    async run(w, id) {
      const other =
        id === 'child'
          ? w.child('other', convert, 'valid')
          : w.step(
              'other',
              ({ retryAfter }) => (id === 'retrying' ? retryAfter('1h') : latency(3_000)),
              {
                compensate: () => undone.push(id),
              },
            )
      try {
        await Promise.all([w.child('one', convert, 'corrupt'), other])
        return 'converted'
      } catch (error) {
        await w.step('tellUser', () => {})
        return error instanceof StepFailed ? error.code : 'unknown'
      }
    },
  })
  await using app = await startTestSystem({ jobs: [convert], workflows: [flow] })
  for (const id of ['child', 'retrying', 'running']) await app.workflows.start(flow, id)
  await app.advance('10s')

  const runs = await app.workflows.list(flow)
  assert.deepEqual(
    runs.items.map(({ result }) => result),
    ['corrupt', 'corrupt', 'corrupt'],
  )
  assert.deepEqual(undone, ['retrying', 'running'])
})
