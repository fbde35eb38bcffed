/**
 * A2: a leader pauses for longer than its lease, resumes and writes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimulationResult } from 'holdfast-dev/sim'
import { LEADER_PAUSES, simulateEachFault } from '../support/each-fault.ts'
import { importScenario } from '../support/leaders/scenario.ts'
import { createBooks } from '../support/leaders/system.ts'

/** Pauses the leader once before each of its effects. */
async function pauseBeforeEachEffect(checksToken: boolean): Promise<SimulationResult> {
  return simulateEachFault(createBooks({ checksToken }), importScenario, {
    matching: LEADER_PAUSES,
    runsMax: 12,
    stopsAtFailure: true,
  })
}

test('without a check of the token, the bank accepts a report from a leader that was replaced', async () => {
  const { violations } = await pauseBeforeEachEffect(false)

  assert.ok(violations.length > 0)
  for (const { check, plan = [] } of violations) {
    assert.equal(check, 'the bank accepts no report from a replaced leader')
    assert.match(plan[0] ?? '', /as leader statements before call/)
  }
})

test('with fencing, a pause before any effect of the leader does no damage', async () => {
  const { violations, faultsFired } = await pauseBeforeEachEffect(true)

  assert.deepEqual(violations, [])
  assert.equal(faultsFired['process-pause'], 12)
})
