/**
 * A move that began before the service had streams does not leave their events behind.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { engines } from '../../../support/databases.ts'
import { declareEventSourced, PROJECTION_TABLES } from '../moves/event-sourced/system.ts'
import { MoveRig } from '../moves/rig.ts'

for (const engine of engines) {
  for (const release of ['old', 'new'] as const) {
    test(`${engine.name}: the ${release} release reverts a move that has not copied the streams`, async () => {
      const extra = { sql: PROJECTION_TABLES, declare: declareEventSourced }
      await using rig = await MoveRig.onEngine(engine, extra)
      const service = { ...rig.declared.wallets, streams: [], projections: [] }
      const old = createMover({ service, world: rig.world, shards: rig.moverShards() })
      const { id } = await old.start({ buckets: [1], to: 'b', method: 'held', maxPauseMs: 40_000 })
      const owner = rig.ownerIn(1)
      let hasDeposited = false
      const depositBeforeCutOver = async (sent: string): Promise<void> => {
        if (hasDeposited || !sent.includes('"cut-over"')) return
        hasDeposited = true
        await rig.deposit(owner)
      }
      const mover = createMover({
        service: release === 'old' ? service : rig.declared.wallets,
        world: rig.world,
        shards: rig.moverShards(depositBeforeCutOver),
      })

      const { status, error } = await mover.run(id)

      assert.equal(await rig.call('read', { owner, id: `wallet/${owner}` }), 1)
      assert.equal(status, 'reverted')
      assert.match(error ?? '', /streams that the move has not copied/)
    })
  }
}
