/**
 * Tests that the timers of workflows and the order of undelivered events survive a cut-over.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from './rig.ts'
import { openOnServers } from './servers.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const

const TIMERS = `
  select extract(epoch from wake_at)::text from hf.workflow
  where name = 'bonus' and owner is null and not is_ready`

test('a workflow keeps its timer through a cut-over that fails and one that completes', async () => {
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

test('E1: events keep their order even if an earlier one was updated last', async () => {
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

test('E4: events keep a column that a newer version of Holdfast has added', async () => {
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
