/**
 * An old instance began a step that the accepted release had renamed, and the run never ended.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { database, decisions, defaults, trips, WorkflowRig } from './rig.ts'

const options = { ...defaults, events: decisions }

const old = workflow(trips, database, {
  ...options,
  async run(w) {
    const note = await w.step('old', () => 'old')
    await w.wait('w', 'approved', { timeout: '1h' })
    return note
  },
})

const renamed = workflow(trips, database, {
  ...options,
  async run(w) {
    const note = await (w.since('rename') ? w.step('new', () => 'new') : w.step('old', () => 'old'))
    await w.wait('w', 'approved', { timeout: '1h' })
    return note
  },
})

test('a release that renames a step with `since` continues a run that has begun the old one', async () => {
  await using rig = await WorkflowRig.open(postgres, old)
  await rig.start(old, { id: 't1' })
  await rig.untilWaiting('t1', 'w')
  const second = await rig.addInstance([renamed])
  await rig.stop()
  await rig.start(renamed, { id: 't2' }, second)
  for (const id of ['t1', 't2']) await rig.deliver('approved', id, second)

  const runs = [await rig.until(renamed, 't1'), await rig.until(renamed, 't2')]
  assert.deepEqual(
    runs.map(({ result }) => result),
    ['old', 'new'],
  )
})
