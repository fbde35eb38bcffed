/**
 * The combined system in the simulator, with a hostile tenant, shard moves and a rolling deploy.
 */
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { assertProtected } from '../support/seeds.ts'
import { FULL_SIZE, runWorkload, scenario } from './combined.sim.ts'
import { combined, declareSystem } from './system.ts'

test('all features work together during faults, moves and a deploy', async () => {
  const result = await simulate(combined, {
    ...scenario,
    previousVersion: declareSystem(1),
    seeds: byLevel({ push: 1, full: 4 }),
    ...byLevel({ push: { faultDuration: '8s' } as const, full: {} }),
    // The smaller backlog still has enough jobs to take all eight slots.
    workload: (w) => runWorkload(w, byLevel({ push: { backlog: 8, rounds: 2 }, full: FULL_SIZE })),
  })

  assertProtected(result, ['crash', 'shard-move', 'replica-lag'])
})
