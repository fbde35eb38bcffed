/**
 * A consumer of the shards' change feeds can tell a move from the application's writes, with the
 * filter in docs/services/shard-moves.md.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MoveRig } from './rig.ts'
import { openOnServers } from './servers.ts'
import { eventually } from '../../../support/eventually.ts'

const SHARDS = ['a', 'b']

const FILTERED = `
  with feed as (select * from pg_logical_slot_peek_changes('cdc', null, null, 'only-local', 'on'))
  select data from feed where xid not in (
    select xid from feed where data like 'message: transactional: 1 prefix: holdfast.move,%')`

const UNFILTERED = `select data from pg_logical_slot_peek_changes('cdc', null, null)`

async function changesOf(rig: MoveRig, shard: string, feed: string): Promise<readonly string[]> {
  const lines = (await rig.column(shard, feed)).map(String)
  return lines.flatMap((line) => /^table public\.entries: (\w+)/.exec(line)?.[1] ?? [])
}

for (const method of ['logical', 'held'] as const) {
  test(`${method}: the filtered feeds have each write of the application once, and nothing else`, async () => {
    await using rig = await openOnServers(2)
    await using slots = new AsyncDisposableStack()
    for (const shard of SHARDS) {
      await rig.column(
        shard,
        `select pg_create_logical_replication_slot('cdc', 'test_decoding')::text`,
      )
      slots.defer(
        async () => void (await rig.column(shard, `select pg_drop_replication_slot('cdc')::text`)),
      )
    }
    const owner = rig.ownerIn(1)
    await rig.deposit(owner)

    const { id } = await rig.start({ buckets: [1], to: 'b', method })
    assert.ok(await rig.runAndKill(id, (sent) => sent.includes('"verify"')))
    await rig.deposit(owner)
    assert.equal((await rig.mover().run(id)).status, 'completed')
    await rig.deposit(owner)

    await eventually(async () => (await changesOf(rig, 'b', UNFILTERED)).length === 3)
    assert.deepEqual(await changesOf(rig, 'a', UNFILTERED), [
      'INSERT',
      'INSERT',
      'DELETE',
      'DELETE',
    ])
    assert.deepEqual(await changesOf(rig, 'a', FILTERED), ['INSERT', 'INSERT'])
    assert.deepEqual(await changesOf(rig, 'b', FILTERED), ['INSERT'])
  })
}
