/**
 * A move accounts for the data in every schema of its source, at the start and at the cut-over.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { globSync, readFileSync } from 'node:fs'
import { CORE_MIGRATIONS } from '../../../../src/core/schema/core-migrations.ts'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { FRAMEWORK_TABLES } from '../../../../src/extensions/sharding/routing/bucket-tables.ts'
import { engines } from '../../../support/databases.ts'
import { type ExtraTables, MoveRig } from '../moves/rig.ts'
import { ALL_TABLES } from '../../../../src/serve/extensions.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const
const PAYMENTS = 'create schema billing; create table billing.payment (owner text not null);'

test('every table of Holdfast is classified', () => {
  const sources = globSync(`${import.meta.dirname}/../../../../src/{core,extensions}/**/*.ts`)
    .filter((path) => !path.endsWith('.test.ts'))
    .map((path) => readFileSync(path, 'utf8'))
  // The work queue computes the names of its tables.
  const created = [
    ...sources,
    ...CORE_MIGRATIONS.map(({ sql }) => sql),
    ...ALL_TABLES.flatMap(({ migrations }) => migrations.map(({ sql }) => sql)),
  ]
    .join()
    .matchAll(/create (?:unlogged )?table (?:if not exists )?hf\.(\w+)/g)

  assert.deepEqual(new Set(FRAMEWORK_TABLES), new Set(Array.from(created, ([, name]) => name)))
})

for (const engine of engines) {
  const open = async (extra?: ExtraTables): Promise<MoveRig> => MoveRig.onEngine(engine, extra)

  test(`${engine.name}: an undeclared table in another schema prevents the start`, async () => {
    await assert.rejects(open({ sql: PAYMENTS }), /billing.payment is in neither/)
  })

  test(`${engine.name}: data that is unaccounted for stops a move, unless it is another service's`, async () => {
    await using rig = await open()
    const cases = [
      [PAYMENTS, 'drop schema billing cascade', /billing.payment is in neither/],
      ['create table hf.novel (bucket int)', 'drop table hf.novel', /its table hf.novel/],
      ['select lo_create(7000)', 'select lo_unlink(7000)', /large objects/],
    ] as const
    for (const [create, drop, problem] of cases) {
      const { id } = await rig.start(REQUEST)
      await rig.script('a', create)
      assert.match((await rig.mover().run(id)).error ?? '', problem)
      await assert.rejects(rig.start(REQUEST), problem)
      await rig.script('a', drop)
    }

    await rig.script(
      'a',
      `${PAYMENTS} create schema hf_billing; create table hf_billing.migration ()`,
    )
    await rig.move(REQUEST)
  })

  test(`${engine.name}: a move covers the sequences and columns of other schemas`, async () => {
    const sql = `${PAYMENTS} create schema numbers; create sequence numbers.invoice;`
    await using rig = await open({ tables: ['billing.payment'], sql })
    await rig.column('a', `select setval('numbers.invoice', 50)`)
    await rig.move(REQUEST)
    assert.deepEqual(await rig.column('b', `select nextval('numbers.invoice') > 50`), [true])

    const { id } = await rig.start({ ...REQUEST, buckets: [2] })
    await rig.runAndKill(id, (sent) => sent.includes('"cut-over"'))
    for (const shard of ['a', 'b']) await rig.script(shard, 'alter table billing.payment add n int')
    assert.match((await rig.mover().run(id)).error ?? '', /was migrated during the move/)
  })

  test(`${engine.name}: a mover does not leave behind a table that the deployed release shards`, async () => {
    await using rig = await open({ tables: ['billing.payment'], sql: PAYMENTS })
    const { wallets, sharding } = rig.declared
    const { 'billing.payment': _key, ...tables } = sharding.tables
    const older = { ...sharding, tables, unshardedTables: ['billing.payment'] }
    const service = { ...wallets, db: { ...wallets.db, sharding: older } }
    const mover = createMover({ service, world: rig.world, shards: rig.moverShards() })

    await assert.rejects(mover.start(REQUEST), /started last shards the table billing.payment/)
  })

  test(`${engine.name}: a key that its column would store or compare differently is rejected`, async () => {
    const sql = 'create table codes (owner varchar(4) not null)'
    await using rig = await open({ tables: ['codes'], sql })
    await rig.deposit('abc ')
    await assert.rejects(rig.deposit('abcd '), /HF_SHARD_KEY_INVALID/)

    for (const shard of ['a', 'b'])
      await rig.script(
        shard,
        `drop trigger holdfast_fence_new on codes; drop trigger holdfast_fence_old on codes;
        alter table codes alter owner type char(4)`,
      )
    await assert.rejects(rig.start(REQUEST), /codes.owner has the type character,/)
  })
}
