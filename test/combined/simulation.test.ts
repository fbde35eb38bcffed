/**
 * The combined system in the simulator, with a hostile tenant, shard moves and a rolling deploy.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { scenario } from './combined.sim.ts'
import { combined, declareSystem } from './system.ts'

test('all features work together during faults, moves and a deploy', async () => {
  const { violations, faultsFired } = await simulate(combined, {
    ...scenario,
    previousVersion: declareSystem(1),
    seeds: byLevel({ push: 1, full: 4 }),
  })

  assert.deepEqual(violations, [])
  for (const kind of ['crash', 'shard-move', 'replica-lag']) assert.ok(kind in faultsFired, kind)
})
