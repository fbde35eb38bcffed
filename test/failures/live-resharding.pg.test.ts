/**
 * S3: data is moved to another shard while it is being written.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { writeOwnership } from '../../src/extensions/sharding/routing/ownership.ts'
import { MoveRig, startLoad } from '../extensions/sharding/moves/rig.ts'
import { engines } from '../support/databases.ts'

const TIMEOUT = { timeoutMs: 60_000 }

for (const engine of engines) {
  const open = async (): Promise<MoveRig> => MoveRig.onEngine(engine)

  test(`${engine.name}: copying and then switching loses a write and repeats another`, async () => {
    await using rig = await open()
    const owner = rig.ownerIn(1)
    const request = await rig.deposit(owner)

    const [copied] = await rig.column('a', 'select balance from wallets')
    await rig.force('b', 'insert into wallets values ($1, $2)', [owner, copied])
    await rig.deposit(owner)
    const switchOver = (shard: string, state: 'moved' | 'owned'): Promise<void> =>
      rig
        .shard(shard)
        .transaction(TIMEOUT, (tx) => writeOwnership(tx, [{ bucket: 1, state, epoch: 2 }]))
    await switchOver('a', 'moved')
    await switchOver('b', 'owned')

    assert.equal(await rig.call('balance', { owner }), 1, 'the second deposit is lost')
    assert.equal(await rig.call('deposit', { owner, request }, request), 2, 'the first runs again')
  })

  test(`${engine.name}: a move under load fails no request, and loses and repeats no write`, async () => {
    await using rig = await open()
    const owners = [1, 2, 3].map((bucket) => rig.ownerIn(bucket))

    {
      await using running = new AsyncDisposableStack()
      running.use(startLoad(rig, owners, 2))
      await rig.move({ buckets: [1, 2], to: 'b' })
      await rig.move({ buckets: [1], to: 'a' })
    }

    await rig.assertIntact()
    await rig.assertEventsInOrder()
  })
}
