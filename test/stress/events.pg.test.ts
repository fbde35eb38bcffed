import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { freshPostgresUrl } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'
import { assertProtected } from '../support/seeds.ts'
import { stressEvents } from './events.ts'
import { every } from './every.ts'
import { scenario } from './world/events.sim.ts'
import { stressSystem } from './world/system.ts'

test('under stress, no event is lost, duplicated, delivered after a rollback or reordered', async () => {
  const { lost, duplicates, phantoms, inversions, rolledBack, restarts } = await stressEvents({
    url: await freshPostgresUrl(),
    name: 'short_stress',
    events: byLevel({ push: 200, full: 1_500 }),
    keys: 10,
    writers: 16,
    pauseMsMax: 8,
    shouldRollBack: every(20),
    savepoints: true,
    shouldLoseResponse: every(20),
    shouldRestart: every(60),
    heldOpen: true,
  })

  assert.deepEqual(
    { lost, duplicates, phantoms, inversions },
    { lost: 0, duplicates: 0, phantoms: 0, inversions: 0 },
  )
  assert.ok(rolledBack > 0, 'some transactions were rolled back')
  assert.ok(restarts > 0, 'the relay was restarted')
})

test('the invariants hold under injected faults with two relays and two consumers', async () => {
  const result = await simulate(stressSystem, { ...scenario, seeds: byLevel({ push: 1, full: 4 }) })

  assertProtected(result, ['crash'])
})
