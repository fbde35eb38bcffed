/**
 * J4: a deploy changes a workflow while runs are waiting. Here it renames a step that a run has passed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { devHooks } from '../../src/core/base/world/dev-hooks.ts'
import { workflow } from '../../src/core/model/workflows/workflow.ts'
import {
  database,
  decisions,
  defaults,
  log,
  type Steps,
  trips,
  WorkflowRig,
} from '../core/workflows/rig.ts'
import { postgres } from '../support/databases.ts'

const release = (run: (w: Steps) => Promise<void>) =>
  workflow(trips, database, { ...defaults, events: decisions, run })

async function book(w: Steps, chargeStep: string): Promise<void> {
  await w.transaction(chargeStep, ({ tx }) => log(tx, 'charged'))
  await w.wait('approval', 'approved', { timeout: '1h' })
  await w.transaction('ship', ({ tx }) => log(tx, 'shipped'))
}

const first = release((w) => book(w, 'charge'))
const renamed = release((w) => book(w, 'pay'))
const guarded = release((w) => book(w, w.since('rename') ? 'pay' : 'charge'))

async function openWaiting(): Promise<WorkflowRig> {
  const rig = await WorkflowRig.open(postgres, first)
  await rig.start(first, { id: 't1' })
  await rig.untilWaiting('t1', 'approval')
  return rig
}

test('without the check, the release replaces the old one, and a paid order is not shipped', async (t) => {
  devHooks.acceptsAnyRelease = () => true
  t.after(() => delete devHooks.acceptsAnyRelease)
  await using rig = await openWaiting()

  const next = await rig.addInstance([renamed])
  await rig.stop()
  await rig.deliver('approved', 't1', next)

  const parkedAgain = `select from hf.job where status = 'parked' and commits > 1`
  await rig.time.advanceUntil(async () => (await rig.trips.query(parkedAgain)).rowCount === 1)
  assert.deepEqual(await rig.lines('trips'), ['charged'])
})

test('with the check, that release does not start, and the old one ships the order', async () => {
  await using rig = await openWaiting()

  await assert.rejects(rig.addInstance([renamed]), { code: 'HF_WORKFLOW_RELEASE_REFUSED' })
  await rig.deliver('approved', 't1')

  await rig.until(first, 't1')
  assert.deepEqual(await rig.lines('trips'), ['charged', 'shipped'])
})

test('a release that guards the change with `since` starts, and does not charge again', async () => {
  await using rig = await openWaiting()

  const next = await rig.addInstance([guarded])
  await rig.stop()
  await rig.deliver('approved', 't1', next)

  await rig.until(guarded, 't1')
  assert.deepEqual(await rig.lines('trips'), ['charged', 'shipped'])
})
