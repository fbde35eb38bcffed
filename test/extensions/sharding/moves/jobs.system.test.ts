/**
 * Tests that ready jobs, the rates of their keys and their recent starts move with their bucket.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, type SqlExecutor } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { assertCovered } from '../../../conformance/work-queue/rig.ts'
import { openOnServers } from './servers.ts'
import { BUCKETS, type WalletSystem } from './system.ts'
import { eventually } from '../../../support/eventually.ts'
import { holdfast } from '../../../support/holdfast.ts'

const Owner = z.object({ owner: z.string() })
const wallets = contract('wallets', {
  enqueue: command({ input: Owner }),
  sweep: command({ input: Owner, output: z.boolean() }),
  setRate: command({ input: Owner.extend({ key: z.string(), max: z.int() }) }),
})
const migrations = new URL('./', import.meta.url)
const byOwner = ({ input }: { readonly input: z.infer<typeof Owner> }) => input.owner

function declare(shards: readonly string[], onSweep = async () => {}): WalletSystem {
  const tables = { entries: 'owner', wallets: 'owner' }
  const database = sharded(sql({ migrations }), { tables, buckets: BUCKETS, shards })
  const notify = job(wallets, database, {
    name: 'notify',
    input: Owner,
    key: ({ owner }) => owner,
    shardBy: byOwner,
    rate: { maxPerKey: 100, per: '1d' },
    run() {},
  })
  const sweep = job(wallets, database, {
    name: 'sweep',
    input: Owner,
    shardBy: byOwner,
    onDuplicate: 'ignore-until-finished',
    retry: ['1h'],
    run: onSweep,
  })
  const services = {
    audit: service(contract('audit', {}), sql({ migrations }), { handlers: {} }),
    wallets: service(wallets, database, {
      jobs: [notify, sweep],
      shardBy: { enqueue: byOwner, sweep: byOwner, setRate: byOwner },
      handlers: {
        enqueue: async ({ input, jobs }) => void (await jobs.enqueue(notify, input)),
        sweep: async ({ input, jobs }) =>
          (await jobs.enqueue(sweep, input, { uniqueKey: 'all' })).isNew,
        setRate: ({ input: { key, max }, jobs }) => jobs.setRate(notify, key, { max, per: '1d' }),
      },
    }),
  }
  return {
    ...services,
    system: system('bank', { services: Object.values(services) }),
    sharding: database.sharding,
  }
}

const IS_AT_REST = `select exists (select from hf.job_turn where held_by is not null)
  and not exists (select from hf.job_turn where held_by is null and not has_keys) and not exists (select from hf.job where status = 'running')`

for (const method of ['held', 'logical'] as const)
  test(`after a ${method} move, ready jobs get their turns at the rate that was set`, async () => {
    await using rig = await openOnServers(2, { declare })
    const owner = rig.ownerIn(1)
    const countCompleted = async (shard: string) => {
      await assertCovered(rig.shard(shard), 'job')
      await eventually(async () => (await rig.column(shard, IS_AT_REST))[0] === true)
      return (await rig.column(shard, `select id from hf.job where status = 'completed'`)).length
    }
    await assert.rejects(rig.call('setRate', { owner, key: rig.ownerIn(2), max: 1 }))
    await rig.call('setRate', { owner, key: owner, max: 2 })
    for (let count = 0; count < 6; count += 1) await rig.call('enqueue', { owner })
    assert.equal(await countCompleted('a'), 2)

    await rig.move({ buckets: [1], to: 'b', method })

    assert.equal(await countCompleted('b'), 2)
    assert.deepEqual(await rig.column('a', 'select max from hf.job_rate'), [])
    await rig.call('setRate', { owner, key: owner, max: 5 })
    assert.equal(await countCompleted('b'), 5)
  })

for (const method of ['held', 'logical'] as const)
  test(`after a ${method} move, ignore-until-finished still adds no job to an unfinished one`, async () => {
    let runs = 0
    const failOnce = async () => assert.notEqual((runs += 1), 1)
    await using rig = await openOnServers(2, {
      declare: (shards) => declare(shards, failOnce),
    })
    const sweep = () => rig.call('sweep', { owner: rig.ownerIn(1) })
    const until = (shard: string, statuses: string) =>
      eventually(
        async () => (await rig.column(shard, 'select status from hf.job')).join() === statuses,
      )
    assert.equal(await sweep(), true)
    await until('a', 'scheduled')

    await rig.move({ buckets: [1], to: 'b', method })

    assert.equal(await sweep(), false)
    await rig.column('b', 'update hf.job set wake_at = now()')
    await until('b', 'completed')
    assert.equal(await sweep(), true)
    await until('b', 'completed,completed')
    assert.equal(runs, 3)
  })

test('a release whose shardBy gives a waiting job another bucket does not start', async () => {
  await using rig = await openOnServers(2, {
    declare: (shards) => declare(shards, async () => assert.fail()),
  })
  await rig.call('sweep', { owner: rig.ownerIn(1) })
  await eventually(
    async () => (await rig.column('a', 'select status from hf.job'))[0] === 'scheduled',
  )
  await rig.restart()

  await rig.column('a', 'update hf.job set bucket = 2')

  await assert.rejects(rig.restart(), /'sweep' has waiting work in bucket 2, .* a key of bucket 1/)
})

test('on a shard, runOnce and cancelKey need a transaction that has a bucket', async () => {
  await using rig = await openOnServers(2, { declare })
  const inTransaction = (work: (tx: SqlExecutor) => Promise<unknown>) =>
    rig.shard('a').transaction({ timeoutMs: 60_000 }, work)
  const refusal = { code: 'HF_CONFIG_INVALID', message: /is a shard/ }

  await assert.rejects(
    inTransaction((tx) => holdfast.in(tx).runOnce('k', async () => 1)),
    refusal,
  )
  await assert.rejects(
    inTransaction((tx) => holdfast.in(tx).cancelKey('k')),
    refusal,
  )
  await inTransaction(async (tx) => {
    await tx.query('select hf.enter_bucket(1)')
    assert.deepEqual(await holdfast.in(tx).runOnce('k', async () => 1), {
      value: 1,
      isReplayed: false,
    })
  })
})
