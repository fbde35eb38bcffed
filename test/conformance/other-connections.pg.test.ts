/** no-write-beside-the-transaction: what other connections of `pg` may do inside a Holdfast transaction. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, test } from 'node:test'
import { Kysely, PostgresDialect } from 'kysely'
import { Client, Pool, Query } from 'pg'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { transactThrough } from '../../src/core/db/sql-clients/client-transaction.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { clientNamed } from '../support/own-clients/clients.ts'
import { ORDERS } from '../support/own-clients/own-client.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

const REFUSED = { code: 'HF_DB_OUTSIDE_TRANSACTION', fix: /option `db`/ }
const INSERT = 'insert into orders (id) values (gen_random_uuid())'
const bounds = { timeoutMs: 120_000 }

const [url, otherUrl] = [await freshPostgresUrl(), await freshPostgresUrl()]
await queryOnce(url, `${ORDERS}; create function place() returns void language sql as '${INSERT}'`)
await queryOnce(
  url,
  `create function plan_of(text) returns text stable language sql as 'select $1';
  create function "Überweisen"() returns void language sql as '${INSERT}'`,
)
await queryOnce(otherUrl, ORDERS)
const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const database = openDatabase(connectPostgres({ url }), world)
const pool = new Pool({ connectionString: url, max: 1 }).on('error', () => undefined)
after(() => Promise.all([database.close(), pool.end()]))

const inside = <T>(work: () => PromiseLike<T>): Promise<T> =>
  database.transaction(bounds, async () => work())
const takeOrders = async () => (await pool.query('delete from orders')).rowCount

for (const name of ['pg', 'Drizzle over pg', 'Kysely', 'Knex', 'Sequelize', 'TypeORM', 'Prisma'])
  test(`${name} can read but not write, although Holdfast was never given the client`, async (t) => {
    const own = await clientNamed(name).open(url)
    // A library can bring its own copy of `pg`, which an application loads before it connects.
    const late = openDatabase(connectPostgres({ url }), world)
    t.after(() => Promise.all([own.close(), late.close()]))

    await late.transaction(bounds, async () => {
      await own.run(undefined, 'select count(plan_of(id)) from orders')
      for (const write of Object.values(own.ways))
        await assert.rejects(async () => write(undefined, 'beside'))
      await assert.rejects(async () =>
        own.begin(async (tx) => void (await own.insert(tx, 'beside'))),
      )
    })

    assert.equal(await takeOrders(), 0)
  })

test('a write is refused in a function, without an `await`, and on a client from before', async (t) => {
  const client = new Client(url)
  await client.connect()
  t.after(() => client.end())
  let notAwaited: Promise<unknown> | undefined

  await inside(async () => {
    await assert.rejects(pool.query('select place()'), REFUSED)
    await assert.rejects(client.query(INSERT), REFUSED)
    const withCallback = new Promise((_, reject) => client.query(INSERT, reject))
    await assert.rejects(withCallback, REFUSED)
    notAwaited = Promise.all(
      [INSERT, 'select place()'].map((text) => assert.rejects(pool.query(text), REFUSED)),
    )
  })

  await notAwaited
  assert.equal(await takeOrders(), 0)
})

test('a query is refused only for a function that can write, which the error names', async (t) => {
  const client = new Client(url)
  await client.connect()
  t.after(() => client.end())
  const read = `select lpad(plan_of('7'), 2, '0') as id, stddev(n) from unnest(array[1]) t(n)`
  const writes = {
    place: "select lpad('7', 2), public.PLACE()",
    Überweisen: 'select "Überweisen"()',
    setval: "select setval('missing', 1)",
  }

  await inside(async () => {
    for (const other of [pool, client]) {
      assert.equal((await other.query(read)).rows[0].id, '07')
      const calledBack = await new Promise((resolve) =>
        other.query(read, (error, result) => resolve(error ?? result.rowCount)),
      )
      assert.equal(calledBack, 1)
      for (const [name, text] of Object.entries(writes))
        await assert.rejects(other.query(text), { ...REFUSED, message: new RegExp(`'${name}'`) })
    }
  })

  assert.equal(await takeOrders(), 0)
})

test('a client keeps the order of its statements while their functions are looked up', async (t) => {
  const client = new Client(url)
  await client.connect()
  t.after(() => client.end())
  const order: string[] = []
  const note = (name: string) => () => void order.push(name)

  await inside(() =>
    Promise.all([
      client.query("select plan_of('a')").then(note('read')),
      once(client.query(new Query("select plan_of('a')")), 'end').then(note('stream')),
      assert.rejects(once(client.query(new Query('select place()')), 'end'), REFUSED),
      client.query('select 1').then(note('plain')),
    ]),
  )

  assert.deepEqual(order, ['read', 'stream', 'plain'])
})

test('an instance that Kysely has derived is refused, also if `db` has another address', async (t) => {
  // Like a pooler, this address leads to the same server.
  const { hostname, port } = new URL(url)
  const connectionString = url.replace(hostname, 'pooler.invalid')
  const stream = () => {
    const socket = new (process.getBuiltinModule('node:net').Socket)()
    const connect = socket.connect.bind(socket)
    return Object.assign(socket, { connect: () => connect(Number(port), hostname) })
  }
  const dialect = new PostgresDialect({ pool: new Pool({ connectionString, stream }) })
  const db = new Kysely<{ orders: { id: string } }>({ dialect })
  t.after(() => db.destroy())
  const derived = db.withSchema('public')
  const host = { database, world, onErrorAfterCommit() {} }

  const writing = transactThrough(db, host, bounds, () =>
    derived.insertInto('orders').values({ id: 'derived' }).execute(),
  )

  await assert.rejects(writing, REFUSED)
  assert.equal(await takeOrders(), 0)
})

test('the refusal says where the call of a session store goes, which cannot use `tx`', async () => {
  await assert.rejects(
    inside(() => pool.query(INSERT)),
    { fix: /`req.session.regenerate\(\)` before `respondOnce`/ },
  )
})

test('a write to another database is not refused', async (t) => {
  const other = new Pool({ connectionString: otherUrl })
  t.after(() => other.end())

  assert.equal((await inside(() => other.query(INSERT))).rowCount, 1)
})

test('a task that the transaction has scheduled can write after it', async () => {
  const ended = Promise.withResolvers<void>()
  let later: Promise<unknown> | undefined

  await inside(async () => void (later = ended.promise.then(() => pool.query(INSERT))))
  ended.resolve()

  await later
  assert.equal(await takeOrders(), 1)
})

test("another caller's write is not refused because the transaction has freed its client", async () => {
  const client = await pool.connect()
  const waiting = pool.query(INSERT)

  await inside(async () => {
    client.release()
    await waiting
  })

  assert.equal(await takeOrders(), 1)
})
