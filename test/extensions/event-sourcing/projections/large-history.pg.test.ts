/** Tests that the work of one batch does not grow with the events of other streams. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Projector } from '../../../../src/extensions/event-sourcing/projections/projector.ts'
import { release, totals } from './ledger/system.ts'
import { Rig } from './rig.ts'

const insertEvents = (stream: string, count: number): string => `
  with head as (insert into hf.stream (stream, tenant, stream_id, version) values ('${stream}', '', 'bulk', ${count}))
  insert into hf.stream_event (stream, tenant, stream_id, version, id, type, payload_version, payload_bytes, payload, recorded_at)
  select '${stream}', '', 'bulk', n, n, 'erased', 1, 13, '{"id": "bulk"}', now() from generate_series(1, ${count}) as n`

test('the first pass of a new kind of stream skips the earlier history', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  await rig.rows(insertEvents('other', 10))
  await rig.register(totals(1))
  await writer.pay('a')

  await new Projector(writer.context, totals(1)).runBatch()

  assert.deepEqual(await rig.rows('select (last_seq - first_seq)::int as n from hf.projection'), [
    { n: 0 },
  ])
  assert.deepEqual(await rig.rows('select id from total_v1'), [{ id: 'a' }])
})

test('a batch examines a limited range, and no event at the edge of a range is skipped', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  for (const seq of [1_000, 101_000, 101_001, 201_002, 900_000]) {
    await rig.rows(`select setval('hf.seq', ${seq}, false)`)
    await writer.pay('a')
  }
  await rig.register(totals(1))
  const projector = new Projector(writer.context, totals(1))

  await projector.runBatch()
  const first = await rig.rows('select digest from total_v1')
  for (let result = 'more'; result === 'more';) result = await projector.runBatch()

  assert.deepEqual(first, [{ digest: '1,2' }])
  await rig.assertExact(1)
})

test('a pass with too many events to find its bounds applies all of them', async () => {
  await using rig = await Rig.create()
  const writer = await rig.start(release([]))
  await rig.rows(insertEvents('account', 10_050))
  const versions: number[] = []
  const counting = {
    ...totals(1, { batchSize: 5_000 }),
    apply: ({ events }: { readonly events: readonly { readonly version: number }[] }) =>
      void versions.push(...events.map(({ version }) => version)),
  }
  await rig.register(counting)
  const projector = new Projector(writer.context, counting)

  await projector.runBatch()
  const bounds = await rig.rows('select (last_seq - first_seq + 1)::int as n from hf.projection')
  for (let result = 'more'; result === 'more';) result = await projector.runBatch()

  assert.deepEqual(bounds, [{ n: 10_050 }])
  assert.deepEqual(
    versions,
    Array.from({ length: 10_050 }, (_, index) => index + 1),
  )
})
