/**
 * The inputs of a connection: each form of URL that `pg` accepts, certificates, rotating credentials, and the
 * application's driver settings. No error shows a password.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import pg from 'pg'
import { postgresOptionsOf } from '../../../src/serve/connections.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { readConfig } from '../../../src/services/config/config.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { createRoles } from '../../support/documented-roles.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { ordersService, place, shop, startShop, waitForOrder } from '../../support/shop/shop.ts'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

const failureOf = (DATABASE_URL: string): Promise<unknown> =>
  startShop({}, { environment: { DATABASE_URL } }).catch((error: unknown) => error)

const acquire = async (url: string) => connectPostgres({ url }).acquire(30_000)

test('each form of URL reaches the database of the service', async (t) => {
  const url = await freshPostgresUrl()
  const { port, pathname, password } = new URL(url)
  const name = pathname.slice(1)
  using folder = mkdtempDisposableSync(join(tmpdir(), 'hf-'))
  const socket = createServer((client) =>
    pipeline(client, connect(Number(port), '127.0.0.1'), client, () => {}),
  )
  await new Promise<void>((resolve) => socket.listen(join(folder.path, '.s.PGSQL.5432'), resolve))
  t.after(() => void socket.close())
  const user = `postgres:${password}`

  for (const DATABASE_URL of [
    `postgresql://${user}@127.0.0.1:${port}/${name}?sslmode=disable`,
    `pg://${user}@127.0.0.1:${port}/${name}`,
    `postgres:///${name}?host=127.0.0.1&port=${port}&user=postgres&password=${password}`,
    `postgres://${user}@/${name}?host=${folder.path}`,
    `postgres://${user}@${encodeURIComponent(folder.path)}/${name}`,
    `socket://${user}@${folder.path}?db=${name}`,
    `${folder.path} ${name}`,
  ]) {
    const databaseCredentials = () =>
      DATABASE_URL.startsWith('/') ? { user: 'postgres', password } : undefined
    const config = readConfig({ DATABASE_URL }, shop)
    const options = postgresOptionsOf({ ...config, databaseCredentials }, ordersService)
    assert.ok(options !== undefined)
    const database = openDatabase(connectPostgres(options), world)
    t.after(() => database.close())
    const { rows } = await database.query(
      'select current_database() as name, current_setting($1) as path',
      ['search_path'],
      {
        timeoutMs: 30_000,
      },
    )
    assert.deepEqual(rows, [{ name, path: 'orders,public,extensions' }], DATABASE_URL)
  }
})

test('no error contains a part of a password that was not escaped', async () => {
  const passwords = [
    '1/SeCrEt',
    '1?SeCrEt',
    '1#SeCrEt',
    'x/SeCrEt',
    '1?a=SeCrEt',
    'a@127.0.0.1:1/SeCrEt',
    'SeCrEt%',
    'SeCrEt[ ',
  ]
  const urls = passwords.map((password) => `postgres://127.0.0.1:${password}@127.0.0.1:1/shop`)

  for (const failure of await Promise.all(urls.map(failureOf))) {
    const shown = inspect(failure, { depth: null, showHidden: true })
    assert.match(shown, /HF_DB_UNREACHABLE|HF_CONFIG_INVALID/)
    assert.doesNotMatch(shown, /secret/i)
  }
})

test('no error contains the password of a connection string in another format', async () => {
  const urls = [
    '"postgres://app:SeCrEt@127.0.0.1:1/shop"',
    'jdbc:postgresql://app:SeCrEt@127.0.0.1:1/shop',
    'app:xSeCrEt@127.0.0.1:1/shop',
    'postgres:/app:SeCrEt@127.0.0.1:1/shop',
    'host=127.0.0.1 port=1 password=SeCrEt',
    'postgres://127.0.0.1:1/shop&password=SeCrEt',
    'postgres://127.0.0.1:1/shop;user=app;Password=SeCrEt',
    'postgres://127.0.0.1/shop&password=a@SeCrEt?port=1',
    '/nowhere dbname=shop;password=SeCrEt',
  ]
  const attempts = urls.flatMap((url) => [
    failureOf(url),
    acquire(url).catch((error: unknown) => error),
  ])

  for (const failure of await Promise.all(attempts)) {
    const shown = inspect(failure, { depth: null, showHidden: true })
    assert.match(shown, /HF_DB_UNREACHABLE|HF_CONFIG_INVALID/)
    assert.doesNotMatch(shown, /secret/i)
  }
})

test('a missing certificate file is named', async () => {
  const failure = await failureOf(
    'postgres://app:word@127.0.0.1:1/shop?sslmode=verify-full&sslrootcert=./not-mounted.crt',
  )

  assert.match(String(failure), /the file \.\/not-mounted\.crt, which cannot be read \(ENOENT\)/)
})

test('new connections use the current password from a file or a callback', async () => {
  const url = await freshPostgresUrl()
  const [orders, ledger] = [await createRoles(url, 'orders'), await createRoles(url, 'ledger')]
  const urls = { orders: orders.service, ledger: ledger.service }
  const roles = Object.values(urls).map((each) => new URL(each).username)
  using folder = mkdtempDisposableSync(join(tmpdir(), 'hf-'))
  const file = join(folder.path, 'password')
  let password = ''
  const rotate = async (next: string): Promise<void> => {
    password = next
    writeFileSync(file, `${next}\n`)
    await queryOnce(url, roles.map((role) => `alter role ${role} password '${next}'`).join(';'))
  }
  await rotate('first')
  await using running = await startShop(urls, {
    environment: { DATABASE_PASSWORD_FILE_ORDERS: file },
    databaseCredentials: (service) => (service === 'ledger' ? { password } : undefined),
  })

  await rotate('second')
  await queryOnce(
    url,
    `select pg_terminate_backend(pid, 30000) from pg_stat_activity where usename in ('${roles.join("', '")}')`,
  )
  await place(running, 'a')

  const current = (each: string): string => each.replace('change-me', password)
  await waitForOrder({ orders: current(urls.orders), ledger: current(urls.ledger) }, 'a')
})

test('a credentials callback that hangs or throws fails the connection', async () => {
  const url = await freshPostgresUrl()
  const hanging = connectPostgres({ url, credentials: () => new Promise(() => {}) })
  const throwing = connectPostgres({ url, credentials: () => Promise.reject(new Error('down')) })

  await assert.rejects(hanging.acquire(50), { code: 'HF_DB_UNREACHABLE', effect: 'none' })
  await assert.rejects(throwing.acquire(30_000), { message: /the credentials callback failed/ })
})

test("the application's driver and server settings do not affect Holdfast's statements", async () => {
  const urls = { orders: await freshPostgresUrl(), ledger: await freshPostgresUrl() }
  const settings = [
    `DateStyle = 'German'`,
    `TimeZone = 'Asia/Kathmandu'`,
    'extra_float_digits = -10',
    `default_transaction_isolation = 'serializable'`,
  ]
  const name = new URL(urls.orders).pathname.slice(1)
  await queryOnce(
    urls.orders,
    settings.map((each) => `alter database ${name} set ${each}`).join(';'),
  )
  await using cleanup = new AsyncDisposableStack()
  const { BOOL, INT2, INT4, INT8, FLOAT8, JSONB, TIMESTAMPTZ } = pg.types.builtins
  for (const oid of [BOOL, INT2, INT4, INT8, FLOAT8, JSONB, TIMESTAMPTZ]) {
    cleanup.adopt(pg.types.getTypeParser(oid), (parser) => pg.types.setTypeParser(oid, parser))
    pg.types.setTypeParser(oid, (text) => `parsed ${text}`)
  }
  {
    using defaults = new DisposableStack()
    defaults.adopt({ ...pg.defaults }, (saved) => Object.assign(pg.defaults, saved))
    Object.assign(pg.defaults, { binary: true, query_timeout: 1, options: '-csearch_path=nowhere' })
    await place(cleanup.use(await startShop(urls)), 'a')
  }
  const database = openDatabase(connectPostgres({ url: urls.orders }), world)
  cleanup.defer(() => database.close())

  await waitForOrder(urls, 'a')

  const own = await database.query(
    `select 'epoch'::timestamptz as at, 1234567.25::float8 as ms, current_setting('transaction_isolation') as level`,
  )
  const application = await database.transaction({ timeoutMs: 30_000 }, (tx) =>
    tx.application.query('select 1 as n'),
  )
  assert.deepEqual(own.rows, [{ at: new Date(0), ms: 1_234_567.25, level: 'read committed' }])
  assert.deepEqual(application.rows, [{ n: 'parsed 1' }])
  const client = new pg.Client(urls.orders)
  await client.connect()
  cleanup.defer(() => client.end())
  await client.query('begin')
  assert.deepEqual((await toExecutor(client).query('select 1 as n')).rows, [{ n: 1 }])
})

test("a URL's lock_timeout does not apply to a migration that builds an index concurrently", async (t) => {
  const url = `${await freshPostgresUrl()}?lock_timeout=1000`
  const database = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  t.after(() => database.close())
  const check = `do $$ begin assert current_setting('lock_timeout') = '0'; end $$`

  await database.runStandalone?.(check, { timeoutMs: 30_000 })

  assert.deepEqual((await database.query('show lock_timeout')).rows, [{ lock_timeout: '1s' }])
})
