/**
 * Configuration, embedded shards and the commands for operators.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposable, readdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { connectSystem, serve } from 'holdfast/services'
import { diagnose } from '../../../../src/cli/doctor/doctor.ts'
import { readConfig } from '../../../../src/services/config/config.ts'
import { readGauges } from '../../../../src/services/metrics/gauges.ts'
import { eventually } from '../../../support/eventually.ts'
import { PARK_OUTBOX_SQL } from '../../../support/park-outbox.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { carts as contract, cartsEdge as carts, shop } from './carts/system.ts'
import { customerIn, Rig } from './rig.ts'
import { EXTENSIONS } from '../../../../src/serve/extensions.ts'

const FOLDER = 'test/extensions/sharding/routing/carts'

const owners = async (given: Record<string, string>) =>
  (await diagnose(shop, given)).find(({ check }) => check === 'shard-owners')

describe('operating a sharded service', () => {
  test('migrate, doctor, workflows and dead-letters cover every shard, and ignore old copies', async () => {
    await using rig = await Rig.create(['a', 'b'], 'core')
    const environment = { DATABASE_URL_CARTS: rig.url('a'), DATABASE_URL_CARTS__B: rig.url('b') }
    const run = async (...args: string[]) =>
      JSON.parse((await runCli([...args, FOLDER, '--json'], environment)).out)

    assert.deepEqual(
      (await run('migrate')).services.map(({ shard }: { shard: string }) => shard),
      ['a', 'b'],
    )
    assert.equal((await owners(environment))?.detail, 'each bucket has one owner: a 4, b 4')
    assert.equal(
      (await owners({ DATABASE_URL_CARTS: rig.url('b'), DATABASE_URL_CARTS__B: rig.url('a') }))
        ?.status,
      'fail',
    )

    const customer = customerIn(0)
    const instance = await rig.start()
    await instance.call(carts.checkout, { customer, note: 'order' })
    await instance.call(carts.announce, { customer, note: 'dead', delayMs: 3_600_000 })
    await rig.waitForNotes('a', customer, ['reserved'])
    await instance.drain()
    await rig.database('a').query(PARK_OUTBOX_SQL)
    await rig.move(0, 'a', 'b')

    assert.equal((await run('workflows', 'cancel', 'checkout', 'order')).result, 'canceled')
    assert.deepEqual(
      (await run('dead-letters', 'redrive', '--yes')).services.map(
        ({ redriven }: { redriven: number }) => redriven,
      ),
      [0, 1],
    )
    await rig.start()
    await rig.waitForNotes('b', customer, ['dead', 'released', 'reserved'])
  })

  test('without URLs, each shard is an embedded database', async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'holdfast-shards-'))
    const running = await serve(shop, { environment: { PORT: '0', HOLDFAST_DIR: directory.path } })
    try {
      const gauges = readGauges(shop, await running.inspect(), EXTENSIONS).filter(
        ({ metric }) => metric === 'shardUp',
      )
      assert.deepEqual(
        gauges.map(({ labels }) => labels['shard']),
        ['a', 'b'],
      )
      const folders = await readdir(join(directory.path, 'db'))
      assert.ok(folders.includes('carts') && folders.includes('carts__b'))
    } finally {
      await running.drain()
    }
  })

  test('an incomplete or misspelled configuration is refused', () => {
    const url = 'postgres://db/carts'
    assert.throws(
      () => readConfig({ DATABASE_URL_CARTS: url }, shop),
      /DATABASE_URL_CARTS__B must be set/,
    )
    assert.throws(
      () => readConfig({ DATABASE_URL_CARTS__B: url }, shop),
      /DATABASE_URL_CARTS must be set/,
    )
    assert.throws(
      () => readConfig({ DATABASE_URL: url, DATABASE_URL_CARTS__C: url }, shop),
      /names none of/,
    )
    assert.throws(() => readConfig({ HOLDFAST_SHARDS_CARTS: 'a,a' }, shop), /same name/)
    assert.throws(
      () => readConfig({ DATABASE_REPLICA_URL_CARTS: url }, shop),
      /only from its primaries/,
    )
  })

  test('a transaction outside a handler cannot emit events, because it has no fence', async () => {
    const tx = { '~schema': 'hf', query: () => assert.fail() }
    await assert.rejects(
      connectSystem(shop).in(tx).emit(contract.announced, { customer: 'ada', note: '' }),
      /is sharded/,
    )
  })
})

const restored = (rig: Rig, ...flags: string[]) =>
  runCli(['restored', FOLDER, ...flags], {
    DATABASE_URL_CARTS: rig.url('a'),
    DATABASE_URL_CARTS__B: rig.url('b'),
  })
const script = (rig: Rig, shard: string, text: string) =>
  rig.database(shard).transaction({ timeoutMs: 60_000 }, (tx) => tx.script(text))

describe('shards that were restored to different times', () => {
  const customer = customerIn(0)
  const REWIND_SOURCE = `update hf.shard_bucket set state = 'owned' where bucket = 0;
    update hf.shard_route set shard = 'a', epoch = 1 where bucket = 0`

  test('with a broker, `restored` names the missing events, and the shard that had the waiting ones', async () => {
    const args = ['restored', 'examples/market', '--service=cart', '--yes']
    const shards = {
      DATABASE_URL: await freshPostgresUrl(),
      DATABASE_URL_CART: await freshPostgresUrl(),
      DATABASE_URL_CART__B: await freshPostgresUrl(),
    }

    await runCli(['migrate', 'examples/market', '--service=cart'], shards)
    await queryOnce(
      shards.DATABASE_URL_CART,
      `insert into hf.inbox (id, kind, state, created_at)
       select gen_random_uuid(), hf.inbox_kind(kind), 'done', at::timestamptz
       from (values ('event', '2026-01-15'), ('event', '2026-02-15'), ('command', '2026-03-15')) as given(kind, at)`,
    )
    const direct = await runCli(args, shards)
    const brokered = await runCli(args, { ...shards, HOLDFAST_REDIS_URL: 'redis://127.0.0.1:1' })

    assert.match(brokered.out, /cart\/a stores the failed and held events of all shards/)
    assert.match(brokered.out, /events of \w+>cart that arrived after 2026-02-1\S+ are missing/)
    assert.doesNotMatch(direct.out, /held events|are missing/)
  })

  test('the start refuses an outdated owner until `restored` has closed its copy', async () => {
    await using rig = await Rig.create()
    await (await rig.start()).drain()
    await rig.move(0, 'a', 'b')
    await script(rig, 'a', REWIND_SOURCE)

    await assert.rejects(rig.start(), /shard 'a' has an outdated copy of bucket 0/)
    assert.equal((await restored(rig)).code, 1)
    const { code, out } = await restored(rig, '--yes')

    assert.equal(code, 0)
    assert.match(out, /shard 'a' has an outdated copy of bucket 0/)
    await (await rig.start()).call(carts.add, { customer, note: 'after' })
    assert.deepEqual(await rig.stored('b', customer), ['after'])
  })

  test('a bucket without an owner is refused until an operator chooses one', async () => {
    await using rig = await Rig.create()
    await (await rig.start()).drain()
    await rig.move(0, 'a', 'b')
    await script(rig, 'b', 'delete from hf.shard_bucket where bucket = 0')

    await assert.rejects(rig.start(), /no shard owns bucket 0 \(latest epoch 2\)/)
    assert.equal((await restored(rig, '--yes')).code, 1)

    await script(rig, 'b', `insert into hf.shard_bucket values (0, 'owned', 3)`)
    await (await rig.start()).call(carts.add, { customer, note: 'after' })
  })

  test('a running service closes the outdated copy on a new server before its workflows run', async () => {
    await using rig = await Rig.create()
    const read = async (text: string) => (await rig.database('a').query(text)).rows
    const has = async (text: string) => (await read(`select from ${text}`)).length > 0
    await (await rig.start()).call(carts.checkout, { customer, note: 'order' })
    await eventually(() => has(`hf.job where wake_at > now() + interval '30 min'`), 'the run waits')
    await eventually(
      () => has('hf.shard_identity where checked_server is not null'),
      'a is checked',
    )
    await rig.move(0, 'a', 'b')
    const before = await read('select commits, owner, bucket from hf.job')

    // The run has no bucket yet, as in a backup from before the service's first move.
    await script(
      rig,
      'a',
      `${REWIND_SOURCE}; update hf.job set wake_at = now(), bucket = -1;
       update hf.shard_identity set checked_server = 'another'`,
    )

    await eventually(() => has(`hf.shard_bucket where state = 'moved'`), 'the copy is closed')
    assert.deepEqual(await read('select commits, owner, bucket from hf.job'), before)
  })
})
