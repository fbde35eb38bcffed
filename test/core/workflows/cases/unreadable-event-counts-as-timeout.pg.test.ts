/**
 * A release could not read a stored fraud hold. The check passed, the wait timed out, and the payout was sent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../../support/databases.ts'
import { database, defaults, log, trips, WorkflowRig } from '../rig.ts'
import { holdfast } from '../../../support/holdfast.ts'

const Hold = z.object({ reason: z.string() })

const declare = (hold: z.ZodType, match = (): boolean => true) =>
  workflow(trips, database, {
    ...defaults,
    events: { due: z.object({}), hold },
    async run(w) {
      await w.wait('coolingOff', 'due', { timeout: '7d', match })
      if (await w.wait('anyHold', 'hold', { timeout: '1ms' })) w.abort('held')
      await w.transaction('pay', ({ tx }) => log(tx, 'paid'), { pivot: true })
    },
  })

test('a release that cannot read or match a stored event is refused, and one that can takes it', async () => {
  const first = declare(Hold, () => false)
  await using rig = await WorkflowRig.open(postgres, first)
  await holdfast.in(rig.trips).workflows.send(first, 'p1', 'hold', { reason: 'fraud' })
  await holdfast.in(rig.trips).workflows.send(first, 'p1', 'due', {})
  await rig.start(first, { id: 'p1' })
  await rig.untilWaiting('p1', 'coolingOff')
  await rig.stop()

  const code = 'HF_WORKFLOW_RELEASE_REFUSED'
  await assert.rejects(rig.addInstance([declare(Hold.extend({ analyst: z.string() }))]), {
    code,
    message: /'hold' does not match its schema: .*analyst/,
  })
  await assert.rejects(rig.addInstance([declare(Hold, () => assert.fail('a bug'))]), {
    code,
    message: /Step 'coolingOff': its `match` threw/,
  })
  await holdfast.in(rig.trips).workflows.send(first, 'p1', 'due', {})
  await rig.addInstance([declare(Hold.extend({ analyst: z.string().default('unknown') }))])

  assert.equal((await rig.until(first, 'p1')).failure?.code, 'held')
  assert.deepEqual(await rig.lines('trips'), [])
})
