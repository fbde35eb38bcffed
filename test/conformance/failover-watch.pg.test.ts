/**
 * Tests that a pool follows a failover. Deadlines are far longer than the tests, so a pool that relied
 * on them would not pass.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { eventually } from '../support/eventually.ts'
import { queryOnce, startCluster } from '../support/postgres-cluster.ts'

/** Runs a function outside the transaction from which it is called. */
const outside = AsyncLocalStorage.snapshot()

const POOL_SIZE = 4
const LONG = { timeoutMs: 3_600_000 }
const TEST = { timeout: 120_000 }

const cluster = await startCluster()
after(() => cluster[Symbol.asyncDispose]())
const { primary, standby } = cluster
await queryOnce(primary.url, 'create table item (id int)')
await eventually(async () => {
  const rows = await queryOnce(standby.url, `select where to_regclass('item') is not null`)
  return rows.length > 0
}, 'the standby has the table')

/** A pool behind an address that can move to another server, as a DNS name or a virtual IP does. */
async function openBehindAddress(url: string) {
  const sockets: Socket[] = []
  const state = { target: url as string | undefined, accepted: 0 }
  const server = createServer((client) => {
    state.accepted += 1
    sockets.push(client.on('error', () => undefined))
    if (state.target === undefined) return
    const upstream = connect(Number(new URL(state.target).port), '127.0.0.1')
    sockets.push(upstream.on('error', () => undefined))
    client.pipe(upstream).pipe(client)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = new URL(url)
  address.port = String(Reflect.get(Object(server.address()), 'port'))
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const connections = connectPostgres({ url: address.href, poolSize: POOL_SIZE })
  const database = openDatabase(connections, world)
  return {
    database,
    state,
    async fill() {
      const all = Array.from({ length: POOL_SIZE }, () => connections.acquire(LONG.timeoutMs))
      for (const each of await Promise.all(all)) each.release({ broken: false })
    },
    /** Drops all traffic without closing anything, until `state.target` is set again. */
    hang() {
      state.target = undefined
      for (const socket of sockets) socket.unpipe()
    },
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy()
      await database.close()
      server.close()
    },
  }
}

const write = (database: Database): Promise<string> =>
  database
    .transaction(LONG, (tx) => tx.query('insert into item values (1)'))
    .then(
      () => 'ok',
      (error: unknown) => (isHoldfastError(error) ? error.code : String(error)),
    )

const writeOnAll = (database: Database): Promise<string[]> =>
  Promise.all(Array.from({ length: POOL_SIZE }, () => write(database)))

test(
  'only-replaced-servers-are-interrupted: a slow statement on the current primary is not interrupted',
  TEST,
  async () => {
    await using pool = await openBehindAddress(primary.url)
    await using holder = await openBehindAddress(primary.url)
    const lock = 'select pg_advisory_xact_lock(1)'

    const { waiting } = await holder.database.transaction(LONG, async (tx) => {
      await tx.query(lock)
      const slow = outside(() => pool.database.query(lock, [], LONG))
      await eventually(() => pool.state.accepted >= 3, 'two probes have connected')
      return { waiting: slow }
    })

    assert.equal((await waiting).rowCount, 1)
  },
)

test('one rejected write replaces all connections to a former primary', TEST, async () => {
  await using pool = await openBehindAddress(standby.url)
  await pool.fill()
  pool.state.target = primary.url

  assert.equal(await write(pool.database), 'HF_DB_READ_ONLY')
  assert.deepEqual(await writeOnAll(pool.database), ['ok', 'ok', 'ok', 'ok'])
})

test('a connection attempt that hangs is repeated when the server is back', TEST, async () => {
  await using pool = await openBehindAddress(primary.url)
  pool.hang()
  const outcome = write(pool.database)
  await eventually(() => pool.state.accepted > 0, 'the attempt hangs')

  pool.state.target = primary.url

  assert.equal(await outcome, 'ok')
})

test(
  'replaced-servers-are-not-reused: connections that hang are replaced once a new primary accepts writes',
  TEST,
  async () => {
    await using pool = await openBehindAddress(primary.url)
    await pool.fill()
    pool.hang()
    const hanging = write(pool.database)

    await standby.promote()
    pool.state.target = standby.url

    assert.equal(await hanging, 'HF_DB_UNREACHABLE')
    assert.deepEqual(await writeOnAll(pool.database), ['ok', 'ok', 'ok', 'ok'])
  },
)
