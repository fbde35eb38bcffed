/** The server releases the locks of a client whose last write arrives only in part, without a FIN. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const SHORT = { timeoutMs: 2_000 }
const LONG = { timeoutMs: 120_000, lockTimeoutMs: 120_000 }

const LOCK = 'select pg_advisory_xact_lock($1)'
const TRY_LOCK = 'select pg_try_advisory_xact_lock($1) as free'
const lock = (key: number) => ({ text: LOCK, params: [key] })
const CUT = { text: 'select $1::text', params: ['cut here'] }
const SYNC_BYTES = 5

function open(resources: AsyncDisposableStack, url: string): Database {
  return resources.adopt(openDatabase(connectPostgres({ url }), world), (each) => each.close())
}

/** Returns the URL of a proxy that stops forwarding at a marker, and keeps its connection to the server open. */
async function startCuttingProxy(resources: AsyncDisposableStack, target: string): Promise<string> {
  const url = new URL(target)
  const port = Number(url.port)
  const proxy = createServer((client) => {
    const server = resources.adopt(connect(port, '127.0.0.1'), (each) => void each.destroy())
    for (const socket of [client, server]) socket.on('error', () => {})
    server.pipe(client)
    client.on('data', (bytes: Buffer) => {
      const end = bytes.includes('cut sync') ? bytes.length - SYNC_BYTES : bytes.indexOf('cut here')
      server.write(end < 0 ? bytes : bytes.subarray(0, end))
      if (end >= 0) client.removeAllListeners('data')
    })
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  resources.defer(() => void proxy.close())
  url.port = String(Object(proxy.address()).port)
  return url.href
}

/** The forms in which claims, heartbeats, relays and fenced commits take their locks. */
const WRITES: readonly ((database: Database, key: number) => Promise<unknown>)[] = [
  (database, key) => database.queryAll([lock(key), CUT], SHORT),
  (database, key) => database.transaction(SHORT, (tx) => tx.queryAll([lock(key), CUT])),
  (database, key) =>
    database.transaction(SHORT, async (tx) => {
      await tx.query('select 1')
      for (const statement of [lock(key), CUT]) tx.beforeCommit(statement)
    }),
]

const withTimeout = (url: string, timeout: string): string =>
  `${url}?options=${encodeURIComponent(`-c transaction_timeout=${timeout}`)}`

test('every form of a half-sent write loses its lock, directly and through PgBouncer', async () => {
  await using resources = new AsyncDisposableStack()
  const url = await freshPostgresUrl()
  const pooler = resources.use(
    await startPgBouncer([url], 'transaction', ['default_pool_size = 20']),
  )
  const direct = await startCuttingProxy(resources, url)
  const pooled = await startCuttingProxy(resources, pooler.through(url))
  const healthy = open(resources, url)
  const cases = [direct, pooled, withTimeout(direct, '1h'), withTimeout(pooled, '1h')]
    .flatMap((route) => WRITES.map((write) => ({ route, write })))
    .concat({
      route: direct,
      write: (database, key) => database.query(`-- cut sync\n${LOCK}`, [key], SHORT),
    })

  await Promise.all(
    cases.map(async ({ route, write }, key) => {
      const database = open(resources, route)
      // On a slow machine, a write can time out before it is sent, or lose its lock before the test has seen it.
      await eventually(async () => {
        await database.query('select 1', [], LONG)
        await assert.rejects(write(database, key))
        const { rows } = await healthy.query(TRY_LOCK, [key], LONG)
        assert.deepEqual(rows, [{ free: false }])
      }, `write ${key} has left its lock behind`)
    }),
  )

  await healthy.transaction(LONG, (tx) => tx.queryAll(cases.map((_, key) => lock(key))))
})

test('the limit follows the deadline, and keeps a shorter one of the session', async () => {
  await using resources = new AsyncDisposableStack()
  const url = await freshPostgresUrl()
  const show = async (route: string) =>
    (
      await open(resources, route).transaction({ timeoutMs: 3_600_000 }, (tx) =>
        tx.query('show transaction_timeout'),
      )
    ).rows

  assert.deepEqual(await show(url), [{ transaction_timeout: '3605s' }])
  assert.deepEqual(await show(withTimeout(url, '1min')), [{ transaction_timeout: '1min' }])
})

test('a statement that times out keeps its session', async () => {
  const database = openDatabase(
    connectPostgres({ url: await freshPostgresUrl(), poolSize: 1 }),
    world,
  )
  const readPid = () => database.query('select pg_backend_pid()', [], LONG)
  const before = await readPid()

  await assert.rejects(
    database.transaction({ timeoutMs: 200 }, (tx) => tx.query('select pg_sleep(60)')),
    { code: 'HF_DB_TIMEOUT' },
  )

  const after = await readPid()
  await database.close()
  assert.deepEqual(after, before)
})
