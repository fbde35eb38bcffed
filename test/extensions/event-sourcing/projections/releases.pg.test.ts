/** Tests projections while two releases declare different tables or events. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Projector } from '../../../../src/extensions/event-sourcing/projections/projector.ts'
import { account, release, totals } from './ledger/system.ts'
import { Rig } from './rig.ts'

test('a release that changes the tables of an existing version does not start', async () => {
  await using rig = await Rig.create()
  const old = await rig.start(release([totals(1)]))
  await old.pay('a', 5)
  await old.caughtUp(1)

  await assert.rejects(rig.start(release([totals(1, { table: 'total_v2' })])), {
    code: 'HF_PROJECTION_RELEASE_REFUSED',
    message: /was built with the tables total_v1/,
  })
})

test('a release that cannot read an event does not delay a release that can', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  const declared = totals(1)
  await rig.register(declared)
  await writer.pay('a')
  // The older release lacks the event's declaration, and has already failed several times.
  const older = new Projector(writer.context, {
    ...declared,
    streams: [{ ...account, events: [] }],
  })
  await rig.rows('update hf.projection set attempts = 6')

  await older.runBatch()
  await older.runBatch()
  const failed = await rig.rows('select attempts from hf.projection')
  await new Projector(writer.context, declared).runBatch()

  await rig.assertExact(1)
  assert.deepEqual(failed, [{ attempts: 7 }])
})
