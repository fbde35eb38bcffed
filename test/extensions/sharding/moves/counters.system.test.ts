/**
 * Tests the values that belong to no bucket but must never go back for one: sequences, fencing tokens
 * and the settings of a shard.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { acceptToken } from '../../../../src/core/db/leases/fence.ts'
import { openOnServers } from './servers.ts'

const REQUEST = { buckets: [1], to: 'b', method: 'held' } as const

test('a sequence that handlers call themselves does not repeat its numbers', async () => {
  await using rig = await openOnServers(2, { sql: 'create sequence invoice_number' })
  const draw = async (shard: string): Promise<number> =>
    Number(await rig.column(shard, `select nextval('invoice_number')`))
  const before = await draw('a')

  await rig.move(REQUEST)

  assert.ok((await draw('b')) > before)
})

test('interleaved sequences need different offsets, and keep them', async () => {
  const sql = `create table orders (
    id int generated always as identity (increment by 16) primary key, owner text not null)`
  await using rig = await openOnServers(2, { tables: ['orders'], sql })
  const insert = async (shard: string): Promise<number> =>
    Number(
      await rig.column(shard, 'insert into orders (owner) values ($1) returning id', [
        rig.ownerIn(1),
      ]),
    )
  const ids = [await insert('a'), await insert('a')]
  const { problems } = await rig.mover().check(REQUEST)

  await rig.script('b', 'alter table orders alter id restart with 2')
  await rig.move(REQUEST)

  const next = await insert('b')
  assert.deepEqual([next % 16, next > Math.max(...ids)], [2, true])
  assert.match(problems.join(), /orders.id is unique and comes from a sequence/)
})

test('the target rejects a fencing token that the source would have rejected', async () => {
  await using rig = await openOnServers(2)
  const accept = (shard: string, name: string, token: string): Promise<void> =>
    rig.shard(shard).transaction({ timeoutMs: 60_000 }, (tx) => acceptToken(tx, { name, token }))
  await Promise.all([accept('a', 'new', '5'), accept('a', 'raised', '5'), accept('a', 'kept', '1')])
  await Promise.all([accept('b', 'raised', '1'), accept('b', 'kept', '5')])

  await rig.move(REQUEST)

  for (const name of ['new', 'raised', 'kept']) {
    await assert.rejects(accept('b', name, '4'), { code: 'HF_LEASE_LOST' })
    await accept('b', name, '5')
  }
})

test("a move does not exhaust the target's sequence", async () => {
  await using rig = await openOnServers(2, { sql: 'create sequence invoice_number maxvalue 9999' })
  const { id } = await rig.start(REQUEST)
  await rig.script('a', 'alter sequence invoice_number maxvalue 19999 restart 10000')

  const { status, error } = await rig.mover().run(id)

  assert.match(`${status} ${error}`, /^reverted .*invoice_number .*MAXVALUE of 9999/)
  await assert.rejects(rig.start(REQUEST), /invoice_number .*MAXVALUE of 9999/)
  assert.equal(Number(await rig.column('b', `select nextval('invoice_number')`)), 1)
})

test('the target takes over the subscriptions and settings that it has missed', async () => {
  await using rig = await openOnServers(2)
  await rig.script(
    'a',
    `insert into hf.subscription values ('wallets>early', 'wallets.deposited');
     insert into hf.idempotency_scope values ('wallets.removed', 'caller');
     insert into hf.workflow_start values ('workflow:bonus', 'earlier', '1', null, '[]')`,
  )
  const late = `insert into hf.subscription values ('wallets>late', 'wallets.deposited')`
  const { id } = await rig.start(REQUEST)
  let subscribed: Promise<void> | undefined
  const subscribeBeforeSeal = async (sent: string): Promise<void> => {
    if (sent.includes('insert into hf.subscription')) subscribed ??= rig.script('a', late)
    await subscribed
  }

  assert.equal((await rig.mover(subscribeBeforeSeal).run(id)).status, 'completed')
  await rig.deposit(rig.ownerIn(1))

  assert.deepEqual(
    await rig.column(
      'b',
      `select edge from (select edge from hf.outbox union all select name from hf.waiting_event) as events
       where edge <> 'wallets>audit' order by 1`,
    ),
    ['wallets>early', 'wallets>late'],
  )
  for (const rows of [
    '* from hf.idempotency_scope',
    `name, id, runs from hf.workflow_start where source = 'earlier'`,
  ]) {
    const select = `select each::text from (select ${rows}) as each order by 1`
    assert.deepEqual(await rig.column('b', select), await rig.column('a', select))
  }
})
