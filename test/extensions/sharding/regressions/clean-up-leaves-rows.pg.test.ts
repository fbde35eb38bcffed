/**
 * The clean-up of a move verifies its result, and can be run again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engines } from '../../../support/databases.ts'
import { MoveRig } from '../moves/rig.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const
const DOCS = { tables: ['docs'], sql: 'create table docs (owner text not null)' }
const COUNT = 'select count(*)::int from docs'

for (const engine of engines) {
  const open = async (): Promise<MoveRig> => MoveRig.onEngine(engine, DOCS)

  test(`${engine.name}: a row that appears behind the clean-up is deleted too`, async () => {
    await using rig = await open()
    const insert = (): Promise<unknown> =>
      rig.force('a', 'insert into docs values ($1)', [rig.ownerIn(1)])
    await insert()
    let hasInserted = false
    const mover = rig.mover(async (sent) => {
      if (hasInserted || !sent.includes('delete from public.docs where ctid')) return
      hasInserted = true
      await insert()
    })

    const { status } = await mover.run((await rig.start(REQUEST)).id)

    assert.deepEqual([status, hasInserted], ['completed', true])
    assert.deepEqual([await rig.column('a', COUNT), await rig.column('b', COUNT)], [[0], [1]])
  })

  test(`${engine.name}: resuming a finished move deletes leftovers, but no bucket that has returned`, async () => {
    await using rig = await open()
    const owner = rig.ownerIn(1)
    await rig.deposit(owner)
    const { id } = await rig.move(REQUEST)
    await rig.force('a', 'insert into docs values ($1)', [owner])
    await assert.rejects(rig.start({ ...REQUEST, to: 'a' }), /has rows of these buckets/)

    await rig.mover().run(id)
    const back = await rig.start({ ...REQUEST, to: 'a' })
    await rig.runAndKill(back.id, (sent) => sent.includes('"confirmed"'))
    await rig.mover().run(id)
    assert.deepEqual(await rig.column('a', 'select owner from wallets'), [owner])
    await rig.mover().run(back.id)
    await rig.mover().run(id)

    await rig.assertIntact()
  })
}
