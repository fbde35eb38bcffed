/** A shard that hangs delays only the queries that wait for an event. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { InboxWatcher } from '../../../src/services/server/receipts/inbox-watcher.ts'
import { ManualWorld } from '../../support/manual-world.ts'

test('an old receipt is reported as missing without the answer of every shard', async () => {
  const world = new ManualWorld()
  const queries = [async () => ({ rows: [] }), () => new Promise(() => {})]
  const shards = { all: queries.map((query) => ({ context: { database: { query } } })) }
  const watcher = new InboxWatcher(Object({ world, shards }))
  const reported: string[] = []
  void watcher.findMissing(['old'], [], 5_000).then((ids) => reported.push(...ids))
  void watcher.findMissing(['new'], ['new'], 5_000).then((ids) => reported.push(...ids))

  await world.advance(1_000)

  assert.deepEqual(reported, ['old'])
})
