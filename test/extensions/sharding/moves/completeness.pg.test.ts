/**
 * A move leaves no data behind. It accounts for every schema and stream of its source, at the start and at the
 * cut-over. Its clean-up verifies its result, and can be run again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { globSync, readFileSync } from 'node:fs'
import { CORE_MIGRATIONS } from '../../../../src/core/schema/core-migrations.ts'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { FRAMEWORK_TABLES } from '../../../../src/extensions/sharding/routing/bucket-tables.ts'
import { engines } from '../../../support/databases.ts'
import { type ExtraTables, MoveRig } from './rig.ts'
import { ALL_TABLES } from '../../../../src/serve/extensions.ts'
import { declareEventSourced, PROJECTION_TABLES } from './event-sourced/system.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const
const PAYMENTS = 'create schema billing; create table billing.payment (owner text not null);'
const DOCS = { tables: ['docs'], sql: 'create table docs (owner text not null)' }
const COUNT = 'select count(*)::int from docs'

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

  for (const release of ['old', 'new'] as const) {
    test(`${engine.name}: the ${release} release reverts a move that has not copied the streams`, async () => {
      const extra = { sql: PROJECTION_TABLES, declare: declareEventSourced }
      await using rig = await open(extra)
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

  test(`${engine.name}: a row that appears behind the clean-up is deleted too`, async () => {
    await using rig = await open(DOCS)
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
    await using rig = await open(DOCS)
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
