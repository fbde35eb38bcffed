/**
 * An unmodified program with one route for each common way of using `pg`.
 */
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import { setTimeout as delay } from 'node:timers/promises'
import { drizzle } from 'drizzle-orm/node-postgres'
import { bigint, jsonb, pgTable, text, timestamp } from 'drizzle-orm/pg-core'
import pg from 'pg'

const notes = pgTable('drafts', {
  id: text().primaryKey(),
  size: bigint({ mode: 'number' }),
  body: jsonb(),
  at: timestamp({ withTimezone: true }),
})

const POOL: string = 'pg-pool'
const pool = new pg.Pool()
const db = drizzle(pool)
pg.types.setTypeParser(pg.types.builtins.INT8, BigInt)

pool.on('connect', (client) => {
  client.query("set search_path to 'public', 'elsewhere'").catch(() => undefined)
})

const at = new Date('2026-01-02T03:04:05.000Z')

async function connectQuietly(): Promise<pg.Client> {
  const client = new pg.Client().on('error', () => undefined)
  await client.connect()
  return client
}

const routes: Readonly<Record<string, () => Promise<unknown>>> = {
  async '/drizzle'() {
    await db.insert(notes).values({ id: 'a', size: 2 ** 40, body: { a: [1] }, at })
    return db.transaction(async (tx) => tx.select().from(notes))
  },
  async '/parser'() {
    const { rows, fields } = await pool.query('select 2::bigint as big, 3 as small, null as none')
    const [row] = rows
    const types = Object.values(row ?? {}).map((value) => typeof value)
    return { types, fields: fields.map(({ name, dataTypeID }) => ({ name, dataTypeID })) }
  },
  async '/defaults'() {
    pg.defaults.parseInt8 = true
    return (await pool.query('select 2::bigint as big')).rows
  },
  async '/early-release'() {
    const client = await pool.connect()
    await client.query('begin')
    await client.query("insert into drafts (id) values ('undone')")
    // As with the real `pg`, this query is sent before the connection is reused.
    void client.query('rollback')
    client.release()
    return (await pool.query("select id from drafts where id = 'undone'")).rows
  },
  async '/pool'() {
    // `pg-pool` has no type declarations. It exports the pool class itself.
    const Required = createRequire(import.meta.url)(POOL) as typeof pg.Pool
    const Imported = ((await import(POOL)) as { readonly default: typeof pg.Pool }).default
    const pools = [new Required(), new Imported()]
    const results = await Promise.all(pools.map(async (each) => each.query('select 1 as one')))
    return results.map(({ rows }) => rows[0]?.one)
  },
  async '/wrong'() {
    return (await pool.query('select missing from drafts')).rows
  },
  async '/commands'() {
    const client = await pool.connect()
    await client.query('begin')
    await client.query('select 1 / 0').catch(() => undefined)
    const { command: undone } = await client.query('commit')
    client.release()
    const { command, rowCount } = await pool.query(
      'with all_of_them as (select 1) update drafts set size = 1',
    )
    return { undone, command, rowCount }
  },
  async '/semicolons'() {
    const { rows } = await pool.query("insert into drafts (id) values ('a; b') returning id")
    const both: unknown = await pool.query('select 1 as one; -- and\n select 2 as two', [])
    return [rows, (both as readonly pg.QueryResult[]).map((each) => each.rows)]
  },
  async '/errors'() {
    const error: unknown = await pool.query('select 1 / 0').catch((reason) => reason)
    return [error instanceof pg.DatabaseError, new Error('another') instanceof pg.DatabaseError]
  },
  async '/exclusive'() {
    const small = new pg.Pool({ max: 1, connectionTimeoutMillis: 50 })
    const order: string[] = []
    const first = await small.connect()
    const second = (async (): Promise<void> => {
      const client = await small.connect()
      order.push('waited')
      client.release()
    })()
    first.release()
    const third = await small.connect()
    order.push('came later')
    await second
    const timeoutMessage = await small.connect().catch(({ message }) => message)
    third.release()
    return [...order, timeoutMessage]
  },
  async '/session'() {
    const { rows } = await pool.query('show search_path')
    return rows
  },
  async '/queued'() {
    const client = new pg.Client()
    void client.connect()
    const { rows } = await client.query('select 1 as one')
    await client.end()
    return rows
  },
  async '/day'() {
    const midnight = new Date(2026, 0, 2)
    const { rows } = await pool.query('select $1::date::text as day, $1::timestamp as at', [
      midnight,
    ])
    return [rows[0]?.day, rows[0]?.at.getTime() - midnight.getTime(), midnight.toISOString()]
  },
  async '/copy'() {
    return pool.query('copy drafts from stdin')
  },
  async '/begin'() {
    return pool.query('begin')
  },
  async '/concurrent'() {
    const client = await pool.connect()
    // Concurrent queries on one client make `pg` print a warning once per host process.
    const all = await Promise.all(
      [1, 2, 3, 4].map(async (n) => client.query('select $1 as n', [n])),
    )
    client.release()
    return all.map(({ rows }) => rows[0]?.n)
  },
  async '/idle'() {
    const client = new pg.Client()
    await client.connect()
    const errorMessage = new Promise((resolve) => {
      client.once('error', ({ message }) => resolve(message))
    })
    const result = await Promise.race([errorMessage, delay(20_000)])
    await client.end()
    return result
  },
  async '/lost'() {
    const client = await pool.connect()
    if (process.env['LISTENS'] !== undefined) client.on('error', () => undefined)
    try {
      await client.query('select 1')
      return 'ok'
    } catch (error) {
      return [String(error), error instanceof pg.DatabaseError, Object.keys(error as Error)]
    } finally {
      client.release()
    }
  },
  async '/inside'() {
    const client = await pool.connect()
    await client.query('begin')
    await client.query("insert into drafts (id) values ('twice')")
    const { rowCount } = await pool.query('select id from drafts')
    const again = client.query("insert into drafts (id) values ('twice')")
    const code = await again.catch((error) => error.code)
    const { rowCount: after } = await pool.query("select id from drafts where id = 'twice'")
    await client.query('rollback')
    client.release()
    return [rowCount, code, after]
  },
  async '/stuck'() {
    const client = await pool.connect()
    await client.query('begin')
    // This write depends on a read, so other connections cannot write until the transaction
    // resumes.
    await client.query("insert into drafts (id) select 'one' where not exists (select from drafts)")
    return pool.query("insert into drafts (id) values ('other')")
  },
  async '/function'() {
    await pool.query("select add_draft('by a function')")
    return (await pool.query('delete from drafts')).rowCount
  },
  async '/leak'() {
    await delay(3_000)
    await Promise.all([pool.connect(), pool.connect()])
    return 'never released'
  },
  async '/kept'() {
    await delay(3_000)
    const keeping = new pg.Pool({ idleTimeoutMillis: 0 })
    await Promise.all([1, 2, 3].map(async () => keeping.query('select 1')))
    return keeping.idleCount
  },
  async '/reused'() {
    await pool.query("set application_name = 'left behind'")
    return (await pool.query('show application_name')).rows
  },
  async '/notify'() {
    const [listener, sender] = [await connectQuietly(), await connectQuietly()]
    const received: unknown[] = []
    const id = crypto.randomUUID()
    listener.on('notification', ({ payload }) => payload === id && received.push(payload))
    try {
      await listener.query('listen drafts')
      const script = `begin; insert into drafts values ('${id}'); notify drafts, '${id}'; commit`
      const isAcknowledged = await sender.query(script).then(Boolean, () => false)
      await delay(5_000)
      const { rowCount } = await listener.query('select from drafts where id = $1', [id])
      return { isAcknowledged, rows: rowCount, notifications: received.length }
    } catch {
      return 'the listener was disconnected'
    } finally {
      await Promise.all([listener.end(), sender.end()])
    }
  },
  async '/open'() {
    const client = await pool.connect()
    await client.query('begin')
    client.release()
    return 'never committed'
  },
}

createServer((request, response) => {
  void routes[request.url ?? '']?.().then((result) => response.end(JSON.stringify(result)))
}).listen(8080)
