/**
 * The server behind a database's address changes while the service runs. Transaction IDs and sequence
 * values of the old server must not be trusted on the new one.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { isHoldfastError } from 'holdfast'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { LowWatermarks } from '../../../../src/core/events/outbox/low-watermark.ts'
import { deleteAndFetch, findDueEdges } from '../../../../src/core/events/outbox/reader.ts'
import { eventually } from '../../../support/eventually.ts'
import { manualWorld } from '../../../support/event-world.ts'
import { startPgBouncer } from '../../../support/pgbouncer.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { createServers, type Servers } from '../../../support/postgres-servers.ts'
import { startAddress } from '../../../support/replicas/address.ts'
import { release, totals } from '../projections/ledger/system.ts'
import { type Instance, Rig } from '../projections/rig.ts'

const BOOKS = release([totals(1)])

const USE_TRANSACTION_IDS = `do $$ begin
  for n in 1..2000 loop perform pg_current_xact_id(); commit; end loop; end $$`

const emit = (id: string): string => `
  insert into hf.outbox (edge, partition, id, key, payload) values ('a>b', 0, '${id}', 'k', '1')`

const isReported = (rig: Rig): boolean =>
  rig.errors.some((error) => isHoldfastError(error, 'HF_DB_RESTORED'))

async function start(servers: Servers, name: string): Promise<string> {
  await servers.initialize(name, 'trust')
  return servers.start(name)
}

/** A request can fail on a connection that the switch has closed. */
async function reconnect(rig: Rig, { context }: Instance): Promise<void> {
  for (const database of [rig.database, context.database])
    await eventually(() => database.query('select').then(Boolean, () => false), 'the pool works')
}

async function payAndProject(rig: Rig, instance: Instance): Promise<void> {
  for (const id of ['a', 'a', 'b']) await instance.pay(id)
  await instance.caughtUp(1)
  await rig.assertExact(1)
}

/** Leaves a stopped copy of the files of `blue` in `green`, and returns the new URL of `blue`. */
async function takeSnapshot(servers: Servers): Promise<string> {
  await servers.stop('blue')
  await servers.shell('cp -Rp blue green')
  return servers.start('blue')
}

// Each test waits some seconds for the report.
describe('a switch to a logical copy', { concurrency: true }, () => {
  for (const access of ['directly', 'behind PgBouncer']) {
    test(`a projection applies every event, ${access}`, async () => {
      await using servers = await createServers()
      const [blue, green] = await Promise.all([start(servers, 'blue'), start(servers, 'green')])
      await queryOnce(blue, USE_TRANSACTION_IDS)
      using address = await startAddress({ url: blue })
      const url = address.url.replace('postgres@', 'postgres:unused@')
      await using pooler =
        access === 'directly' ? undefined : await startPgBouncer([url], 'transaction')
      await using rig = new Rig(pooler?.through(url) ?? url)
      const instance = await rig.start(BOOKS)
      await payAndProject(rig, instance)

      await servers.shell(`pg_dump ${blue} | psql -Xq ${green}`)
      // Logical replication leaves a sequence at its start.
      await queryOnce(green, 'alter sequence hf.seq restart')
      await assert.rejects(queryOnce(green, emit('early')), { code: 'HF0R1' })
      address.moveTo({ url: green })
      await reconnect(rig, instance)

      await payAndProject(rig, instance)
      assert.deepEqual(
        await rig.rows('select from hf.stream_event group by seq having count(*) > 1'),
        [],
      )
      await eventually(() => isReported(rig), 'the switch is reported')
    })
  }
})

test('a restart needs no repair, and a clone with the same identity gets its own epoch', async () => {
  await using servers = await createServers()
  using address = await startAddress({ url: await start(servers, 'blue') })
  await using rig = new Rig(address.url)
  const instance = await rig.start(BOOKS)
  await payAndProject(rig, instance)

  const blue = await takeSnapshot(servers)
  await queryOnce(blue, `begin; ${emit('after a restart')}; rollback`)
  await queryOnce(blue, USE_TRANSACTION_IDS)
  address.moveTo({ url: blue })
  await reconnect(rig, instance)
  await payAndProject(rig, instance)
  assert.deepEqual(await rig.rows('select restored_at from hf.restore'), [{ restored_at: null }])

  // The clone receives the rows of its origin, but not its transaction IDs.
  const green = await servers.start('green')
  const tables = ['hf.restore', 'hf.stream', 'hf.stream_event', 'hf.projection', 'total_v1']
  await queryOnce(green, `truncate ${tables.join()}`)
  await servers.shell(`pg_dump -a -t ${tables.join(' -t ')} ${blue} | psql -Xq ${green}`)
  address.moveTo({ url: green })
  await reconnect(rig, instance)

  await payAndProject(rig, instance)
})

test('watermarks-belong-to-one-server: a relay does not use its watermarks on a server that was rewound', async () => {
  await using servers = await createServers()
  using address = await startAddress({ url: await start(servers, 'blue') })
  await using rig = new Rig(address.url)
  await migrate(rig.database, [])
  const blue = await takeSnapshot(servers)
  const green = await servers.start('green')
  const moveTo = async (url: string): Promise<void> => {
    address.moveTo({ url })
    await eventually(() => rig.rows('select').then(Boolean, () => false), 'the pool works')
  }
  const partition = { edge: 'a>b', partition: 0 }
  const create = (): LowWatermarks => new LowWatermarks(rig.database, manualWorld().clock)
  const [polling, fetching] = [create(), create()]
  await moveTo(blue)
  await rig.rows(`select setval('hf.seq', 500)`)
  for (const each of [polling, fetching]) await each.advance([partition])
  assert.equal(fetching.get(partition).ready, '500')

  await queryOnce(green, emit('first'))
  await moveTo(green)
  assert.deepEqual(await findDueEdges(rig.database, [partition], polling.lookup), new Set(['a>b']))
  await queryOnce(green, `select setval('hf.seq', 600); ${emit('second')}`)
  const options = { limit: 10, delivered: [], watermarkOf: fetching.lookup }
  const { messages } = await deleteAndFetch(rig.database, { edge: 'a>b', partitions: [0] }, options)

  assert.deepEqual(
    messages.map(({ id }) => id),
    ['first', 'second'],
  )
})
