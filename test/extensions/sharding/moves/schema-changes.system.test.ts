/**
 * Tests moves whose tables change meanwhile, or differ from what the mover's release declares.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMover } from '../../../../src/extensions/sharding/moves/mover.ts'
import { whileOpen } from '../../../../src/extensions/sharding/moves/statement-options.ts'
import { eventually } from '../../../support/eventually.ts'
import { type MoveRig } from './rig.ts'
import { openOnServers } from './servers.ts'

const LONG = { timeoutMs: 100_000 }
const SHARDS = ['a', 'b']
const REQUEST = { buckets: [1], to: 'b' }
const TO_CENTS = 'update wallets set balance = balance * 100'

async function countLockWaits(rig: MoveRig, shard: string): Promise<number> {
  const text = `select from pg_stat_activity where datname = current_database() and wait_event = 'advisory'`
  return (await rig.column(shard, text)).length
}

test('a table that the mover does not know is never left behind', async () => {
  await using rig = await openOnServers(2)
  for (const shard of SHARDS) await rig.migrate(shard, 'create table refunds (owner text not null)')
  await assert.rejects(rig.start(REQUEST), /table refunds .* neither tables nor unshardedTables/)

  // A newer release starts the move, and an older one resumes it.
  const { wallets } = rig.declared
  const sharding = { ...rig.declared.sharding }
  sharding.tables = { ...sharding.tables, refunds: 'owner' }
  const service = { ...wallets, db: { ...wallets.db, sharding } }
  const newer = createMover({ service, world: rig.world, shards: rig.moverShards() })
  const { id } = await newer.start({ ...REQUEST, method: 'held' })
  const { status, error } = await rig.mover().run(id)

  assert.equal(status, 'reverted')
  assert.match(error ?? '', /table refunds/)
})

test('a mover that declares another number of buckets changes nothing', async () => {
  await using rig = await openOnServers(2)
  const { wallets, sharding } = rig.declared
  const service = { ...wallets, db: { ...wallets.db, sharding: { ...sharding, buckets: 2 } } }
  const mover = createMover({ service, world: rig.world, shards: rig.moverShards() })
  const refusal = { code: 'HF_MOVE_REFUSED', message: /declares 2 buckets/ }

  await assert.rejects(mover.start(REQUEST), refusal)
  await assert.rejects(mover.run((await rig.start(REQUEST)).id), refusal)
})

test('rows do not miss a migration that is running on the target', async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)
  const { id } = await rig.start({ ...REQUEST, method: 'held' })
  const slow = `${TO_CENTS}; select pg_advisory_xact_lock(7)`

  // The migration begins after the seal. It has changed the rows that it sees, and then waits.
  const pending = await whileOpen(rig.shard('b'), LONG, async (tx) => {
    await tx.query('select count(pg_advisory_xact_lock(7))')
    let migrating = Promise.resolve()
    let hasEnded = false
    const mover = rig.mover(async (sent) => {
      if (!sent.includes(`set phase = 'sealed'`)) return
      migrating = rig.migrate('b', slow)
      await eventually(async () => (await countLockWaits(rig, 'b')) === 1)
    })
    const moving = mover.run(id).finally(() => (hasEnded = true))
    await eventually(async () => hasEnded || (await countLockWaits(rig, 'b')) === 2)
    return [moving, migrating] as const
  })
  const [{ error }] = await Promise.all(pending)
  await rig.migrate('a', slow)

  assert.equal(await rig.call('balance', { owner }), 100)
  assert.match(error ?? '', /shard 'b' was migrated during the move/)
})

test('a move is refused while a migration in several steps is incomplete', async () => {
  await using rig = await openOnServers(2)
  const sql = 'create index concurrently on wallets (balance); select 1 / 0'
  for (const shard of SHARDS) await assert.rejects(rig.migrate(shard, sql))

  await assert.rejects(rig.start(REQUEST), /0002_next.sql is incomplete/)
})

test("moving-rows-need-the-fence: another tool's migration cannot change the rows of a move", async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)
  const { id } = await rig.start({ ...REQUEST, method: 'logical' })
  await rig.runAndKill(id, (sent) => sent.includes('"cut-over"'))

  for (const shard of SHARDS)
    await assert.rejects(rig.script(shard, TO_CENTS), { code: 'HF_DB_WRONG_SHARD' })
  assert.equal((await rig.mover().run(id)).status, 'completed')
  for (const shard of SHARDS) await rig.script(shard, TO_CENTS)

  assert.equal(await rig.call('balance', { owner }), 100)
})

test("another tool's change of a table reverts the move, so that its migration is not applied twice", async () => {
  await using rig = await openOnServers(2)
  const owner = rig.ownerIn(1)
  await rig.deposit(owner)
  const { id } = await rig.start({ ...REQUEST, method: 'logical' })
  await rig.runAndKill(id, (sent) => sent.includes('"cut-over"'))

  await rig.force('a', TO_CENTS)
  await eventually(async () => (await rig.column('b', 'select balance from wallets'))[0] === 100)
  await rig.force('b', TO_CENTS)
  for (const shard of SHARDS) await rig.script(shard, 'alter table wallets add currency text')
  const { error } = await rig.mover().run(id)

  assert.equal(await rig.call('balance', { owner }), 100)
  assert.match(error ?? '', /was migrated during the move/)
})

test('publications-need-replica-identity: a generated column in the replica identity never makes updates fail', async () => {
  const sql = `
    create table lines (id int primary key, owner text not null, n int, twice int generated always as (2 * n) stored);
    alter table lines replica identity full`
  await using rig = await openOnServers(2, { tables: ['lines'], sql })
  await rig.column('a', 'insert into lines values (1, $1, 1)', [rig.ownerIn(1)])

  // PostgreSQL 18 rejects such updates. Earlier versions replicate them.
  const { problems } = await rig.mover().check(REQUEST)
  if (problems.length > 0) {
    assert.match(problems.join(), /replica identity of public.lines has a generated column/)
    const index = `create unique index moves on lines (id, owner); alter table lines replica identity using index moves`
    for (const shard of SHARDS) await rig.script(shard, index)
  }
  const { id } = await rig.start({ ...REQUEST, method: 'logical' })
  await rig.runAndKill(id, (sent) => sent.includes('"catch-up"'))
  await rig.force('a', 'update lines set n = 2')

  assert.equal((await rig.mover().run(id)).status, 'completed')
  assert.deepEqual(await rig.column('b', 'select twice from lines'), [4])
})
