/** `since` lets a release continue the runs of earlier ones, and can be removed later. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { database, decisions, defaults, trips, WorkflowRig } from './rig.ts'
import { openDeploys, withSteps } from './deploy-rig.ts'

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

test('a `since` that is added afterward continues the runs of both releases', async (t) => {
  const rig = await openDeploys(t)
  await rig.begin(withSteps('pay w'))
  await rig.begin(withSteps('screen pay w'), 'new')
  await rig.begin(withSteps('pay w'), 'old')

  assert.deepEqual(await rig.finish(withSteps('+screen pay w'), 'new', 'old'), [
    'completed',
    'completed',
  ])
})

test('a `since` can be removed while runs for which it is true are waiting', async (t) => {
  const rig = await openDeploys(t)
  await rig.begin(withSteps('+audit w'), 'new')

  assert.deepEqual(await rig.finish(withSteps('audit w'), 'new'), ['completed'])
})
