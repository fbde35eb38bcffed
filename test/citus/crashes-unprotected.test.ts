/** The scenario of `crashes.test.ts` without each protection. A tenth of its size already shows the damage. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runThroughCrashes } from './crashes.ts'
import { removeCommitBarrier, removeTwoPhaseCommit } from './protections.ts'

const SIZE = { commands: 1_000, crashes: 4 }

test('without two-phase commit, effects are repeated', async (t) => {
  const damage = await runThroughCrashes({ ...SIZE, sabotage: removeTwoPhaseCommit })

  t.diagnostic(JSON.stringify(damage))
  assert.ok(damage.repeated > 0)
})

test('without the barrier, work runs before its rows are visible', async (t) => {
  const damage = await runThroughCrashes({ ...SIZE, sabotage: removeCommitBarrier })

  t.diagnostic(JSON.stringify(damage))
  assert.ok(damage.early > 0)
})
