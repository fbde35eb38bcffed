/**
 * Tests that the timers of workflows and the order of undelivered events survive a cut-over.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../../../support/eventually.ts'
import { openOnServers } from './servers.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const

const TIMERS = `
  select extract(epoch from wake_at)::text from hf.job where status = 'scheduled'`

test('a run keeps its timer through a cut-over that fails and one that completes', async () => {
  await using rig = await openOnServers(2)
  await rig.call('scheduleBonus', { owner: rig.ownerIn(1) })
  await eventually(async () => (await rig.column('a', TIMERS)).length === 1)
  const timers = await rig.column('a', TIMERS)

  const { id } = await rig.start(REQUEST)
  assert.ok(await rig.runAndKill(id, (sent) => sent.includes(`set phase = 'sealed'`)))
  await rig.mover().revert(id)
  assert.equal((await rig.mover().run(id)).status, 'reverted')
  assert.deepEqual(await rig.column('a', TIMERS), timers)

  await rig.move(REQUEST)
  assert.deepEqual(await rig.column('b', TIMERS), timers)
})

test('a move is refused if both shards have a run with one ID', async () => {
  await using rig = await openOnServers(2)
  await rig.move({ ...REQUEST, buckets: [2] })
  for (const bucket of [1, 2]) await rig.call('scheduleBonus', { owner: rig.ownerIn(bucket) })
  const [id] = await rig.column('a', 'select id from hf.job')
  await rig.column('b', 'update hf.job set id = $1', [id])

  await assert.rejects(rig.start(REQUEST), /rows of hf.job have the same/)
})

test('moves-keep-children-with-parents: a child from before sharding moves only together with its parent', async () => {
  await using rig = await openOnServers(2)
  const [parent, child] = [rig.ownerIn(1), rig.ownerIn(2)]
  for (const owner of [parent, child]) await rig.call('scheduleBonus', { owner })
  await eventually(async () => (await rig.column('a', TIMERS)).length === 2)
  const link = `(select jsonb_build_object('name', name, 'tenant', tenant, 'id', id, 'cycle', 0)
    from hf.job where run_id = '${parent}')`
  await rig.script(
    'a',
    `update hf.job set bucket = -1, parent = case when run_id = '${child}' then ${link} end;
     insert into hf.job (name, tenant, id, status, parent, bucket)
       values ('child-job', '', gen_random_uuid(), 'parked', ${link}, -1)`,
  )

  await assert.rejects(rig.start(REQUEST), /differs from that of its parent 'bonus'/)
  await rig.column('a', 'delete from hf.job where run_id = $1', [child])
  await rig.move(REQUEST)

  assert.deepEqual(await rig.column('b', 'select name from hf.job order by 1'), [
    'child-job',
    'workflow:bonus',
  ])
})

test('moved-events-keep-their-order: events keep their order even if an earlier one was updated last', async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  for (let n = 0; n < 3; n += 1) await rig.call('remind', { owner })
  const inOrder = 'select id from hf.outbox order by seq'
  const ids = await rig.column('a', inOrder)
  // An update stores the row behind the later ones.
  await rig.column('a', `update hf.outbox set due_at = due_at + interval '1 hour' where id = $1`, [
    ids[0],
  ])
  // With statistics, PostgreSQL reads these small tables in the order in which they store their rows.
  for (const shard of ['a', 'b']) await rig.script(shard, 'analyze hf.outbox, hf.move_outbox')

  await rig.move(REQUEST)

  assert.equal(ids.length, 3)
  assert.deepEqual(await rig.column('b', inOrder), ids)
})

test('moved-rows-keep-unknown-columns: events keep a column that a newer version of Holdfast has added', async () => {
  await using rig = await openOnServers(2)
  await rig.call('remind', { owner: rig.ownerIn(1) })
  const upgrade = `alter table hf.outbox add note text; alter table hf.move_outbox add note text;
    update hf.outbox set note = 'kept', payload = 'null'; insert into hf.migration values ('hf', 9999, 'note', '')`
  await rig.script('a', upgrade)
  await assert.rejects(rig.move(REQUEST), /different migrations/)
  await rig.script('b', upgrade)

  await rig.move(REQUEST)

  assert.deepEqual(await rig.column('b', 'select note from hf.outbox'), ['kept'])
})
