/**
 * Commands of other buckets run while a bucket is sealed, and their keys stay bound to one bucket.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engines } from '../../../support/databases.ts'
import { MoveRig } from '../moves/rig.ts'
import { BUCKETS } from '../moves/system.ts'

/** All buckets but two move, so nearly every key has its record in a sealed bucket. */
const MOVING = Array.from({ length: BUCKETS - 2 }, (_, index) => index + 2)

for (const engine of engines) {
  for (const outcome of ['completed', 'reverted'] as const) {
    test(`${engine.name}, ${outcome}: keys are bound during the pause of a move`, async () => {
      await using rig = await MoveRig.onEngine(engine)
      const [owner, other] = [rig.ownerIn(0), rig.ownerIn(1)]
      const assertBound = async (): Promise<void> => {
        for (const request of rig.acknowledged.keys()) {
          const reuse = rig.call('deposit', { owner: other, request }, request)
          await assert.rejects(reuse, /HF_IDEMPOTENCY_KEY_MISMATCH/)
          await rig.repeat(request)
        }
      }
      for (let n = 0; n < 3; n += 1) await rig.deposit(owner)
      const { id } = await rig.start({ buckets: MOVING, to: 'b', method: 'held' })
      await rig.runAndKill(id, (sent) => sent.includes(`set phase = 'sealed'`))

      for (let n = 0; n < 3; n += 1) await rig.deposit(owner)
      await assertBound()
      assert.deepEqual(await rig.column('a', 'select phase from hf.move_part'), ['sealed'])

      // The next mover reopens the buckets first, so these records arrive during its own pause.
      let hasDeposited = false
      const mover = rig.mover(async (sent) => {
        if (hasDeposited || !sent.includes('"confirmed"')) return
        hasDeposited = true
        for (let n = 0; n < 3; n += 1) await rig.deposit(owner)
      })
      if (outcome === 'reverted') await rig.script('a', 'create table undeclared ()')
      assert.equal((await mover.run(id)).status, outcome)

      assert.equal(hasDeposited, outcome === 'completed')
      await assertBound()
      await rig.assertIntact()
    })
  }
}
