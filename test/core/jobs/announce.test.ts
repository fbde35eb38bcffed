/** The notifications that a service sends after its commits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JobEngine } from '../../../src/core/jobs/engine.ts'

test('the names that follow a notification share the next one', () => {
  const sent: unknown[] = []
  const timers: (() => void)[] = []
  const database = {
    isServer: true,
    query: async (_: string, [names]: unknown[]) => sent.push(names),
  }
  const after = (_: number, run: () => void) => timers.push(run)
  const world = { clock: { monotonicMs: () => 0 }, timers: { after } }
  const runtime = new JobEngine({ database, world } as never)
  for (const name of ['a', 'b', 'a', 'b', 'c']) runtime.announce(name)
  assert.deepEqual(sent, [['a']])
  for (const run of timers) run()
  assert.deepEqual(sent, [['a'], ['b', 'a', 'c']])
})
