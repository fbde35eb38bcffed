/**
 * Tests the signal with which Ctrl-C and `--duration` end a simulation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openPgliteMemory } from '../../../packages/dev/src/pglite/index.ts'
import { simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { noServices } from '../../support/sim-statements.ts'

test('an interruption ends a seed in the middle of its run', async () => {
  const stop = new AbortController()
  let hasGoneOn = false

  const simulation = simulateEach(noServices, {
    seeds: 1,
    postgres: openPgliteMemory,
    signal: stop.signal,
    async workload(w) {
      stop.abort(new Error('interrupted'))
      await w.sleep('1s')
      hasGoneOn = true
    },
  })

  await assert.rejects(simulation, /interrupted/)
  assert.equal(hasGoneOn, false)
})
