/** The supported SQL libraries. Each loads when it opens. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { promisify } from 'node:util'
import nodePostgres, { type Pool, type PoolClient } from 'pg'
import type { OpenClient, OwnClient, Way } from './own-client.ts'

/** Spoils booleans, integers, JSON and floats. */
const types = {
  getTypeParser: (oid: number) => (text: string) =>
    [16, 20, 23, 114, 701, 3802].includes(oid) ? { spoiled: text } : text,
}

const ignore = (): void => undefined

const INSERT = 'insert into orders (id) values ($1)'

/** The first way is the usual one. */
function withWays(ways: OpenClient['ways']): Pick<OpenClient, 'insert' | 'ways'> {
  const [insert] = Object.values(ways)
  return { ways, insert: insert ?? assert.fail() }
}

/** Reads a stream or a cursor to its end. */
async function drain(rows: AsyncIterable<unknown>): Promise<void> {
  for await (const row of rows) void row
}

function openPool(url: string, max = 4): Pool {
  return new nodePostgres.Pool({ connectionString: url, max, types }).on('error', ignore)
}

const pg: OwnClient = {
  name: 'pg',
  async open(url, { poolSize } = {}) {
    const db = openPool(url, poolSize)
    return {
      db,
      ...withWays({
        'a promise': async (tx = db, id) => tx.query(INSERT, [id]),
        'a callback': (tx = db, id) => promisify(tx.query).call(tx, INSERT, [id]),
        'a named statement': async (tx = db, id) =>
          tx.query({ name: 'insert', text: INSERT, values: [id] }),
        'a script': async (tx = db, id) =>
          tx.query(`select 1; insert into orders (id) values ('${id}')`),
      }),
      run: async (tx = db, text) => tx.query(text),
      async begin(work) {
        const client = await db.connect()
        try {
          await client.query('begin')
          await work(client)
          await client.query('commit')
        } catch (error) {
          await client.query('rollback')
          throw error
        } finally {
          client.release()
        }
      },
      close: () => db.end(),
    }
  },
}

/** `postgres-4` is an alias of the package. */
const postgresJs = (module: 'postgres' | 'postgres-4'): OwnClient => ({
  name: module === 'postgres' ? 'postgres.js' : 'postgres.js 4',
  async open(url, { poolSize = 4 } = {}) {
    const { default: postgres } = await import(module)
    const db = postgres(url, { max: poolSize, transform: postgres.camel, onnotice: ignore })
    return {
      db,
      ...withWays({
        'a template': async (tx = db, id) => tx`insert into orders ${tx({ id })}`,
        '`unsafe`': async (tx = db, id) => tx.unsafe(INSERT, [id]),
        'a simple query': async (tx = db, id) =>
          tx.unsafe(`select 1; insert into orders (id) values ('${id}')`).simple(),
        'a cursor': async (tx = db, id) =>
          drain(tx.unsafe(`${INSERT} returning id`, [id]).cursor()),
      }),
      run: async (tx = db, text) => tx.unsafe(text),
      begin: (work) => db.begin(work),
      // Only version 4 nests with `begin`. Drizzle uses `savepoint` with both.
      nest: (tx, work) => (tx.begin ?? tx.savepoint)(work),
      close: () => db.end({ timeout: 0 }),
    }
  },
})

const typeorm: OwnClient = {
  name: 'TypeORM',
  async open(url, { poolSize = 4 } = {}) {
    const { DataSource, EntitySchema } = await import('typeorm')
    const Order = new EntitySchema<{ id: string }>({
      name: 'orders',
      columns: { id: { type: 'text', primary: true } },
    })
    const extra = { types: { getTypeParser: (oid: number) => types.getTypeParser(oid) } }
    const db = new DataSource({ type: 'postgres', url, poolSize, entities: [Order], extra })
    await db.initialize()
    return {
      db,
      ...withWays({
        '`insert`': (tx = db.manager, id) => tx.insert(Order, { id }),
        "a repository's `save`": (tx = db.manager, id) =>
          tx.getRepository(Order).save([{ id }, { id: `${id} b` }]),
        'a query builder': (tx = db.manager, id) =>
          tx.createQueryBuilder().insert().into(Order).values({ id }).execute(),
        '`query`': (tx = db.manager, id) => tx.query(INSERT, [id]),
      }),
      run: (tx = db.manager, text) => tx.query(text),
      begin: (work) => db.transaction(work),
      nest: (tx, work) => tx.transaction(work),
      commit: (tx) => tx.queryRunner.commitTransaction(),
      close: () => db.destroy(),
    }
  },
}

const knex: OwnClient = {
  name: 'Knex',
  async open(url, { poolSize = 4 } = {}) {
    const { default: createKnex } = await import('knex')
    const db = createKnex({
      client: 'pg',
      connection: { connectionString: url, types },
      pool: { min: 0, max: poolSize },
      wrapIdentifier: (name, quote) => quote(name.toLowerCase()),
      postProcessResponse: (result: unknown) => ({ wrapped: result }),
      log: { warn: ignore },
    })
    return {
      db,
      ...withWays({
        'a builder': (tx = db, id) => tx('ORDERS').insert({ ID: id }),
        '`transacting`': (tx, id) =>
          (tx ? db('orders').transacting(tx) : db('orders')).insert({ id }),
        '`raw`': (tx = db, id) => tx.raw('insert into orders (id) values (?)', [id]),
        '`batchInsert`': (tx = db, id) => tx.batchInsert('orders', [{ id }, { id: `${id} b` }], 1),
      }),
      run: (tx = db, text) => tx.raw(text),
      begin: (work) => db.transaction(work),
      nest: (tx, work) => tx.transaction(work),
      commit: (tx) => tx.commit(),
      close: () => db.destroy(),
    }
  },
}

const sequelize: OwnClient = {
  name: 'Sequelize',
  async open(url, { poolSize = 4 } = {}) {
    const { DataTypes, Sequelize } = await import('sequelize')
    const db = new Sequelize(url, {
      logging: false,
      pool: { max: poolSize },
      query: { nest: true },
    })
    const columns = { id: { type: DataTypes.TEXT, primaryKey: true } }
    const Order = db.define('orders', columns, { timestamps: false })
    return {
      db,
      ...withWays({
        '`create`': (transaction, id) => Order.create({ id }, { transaction }),
        '`bulkCreate`': (transaction, id) => Order.bulkCreate([{ id }], { transaction }),
        '`findOrCreate`': (transaction, id) => Order.findOrCreate({ where: { id }, transaction }),
        '`query`': (transaction, id) => db.query(INSERT, { bind: [id], transaction }),
      }),
      begin: (work) => db.transaction(work),
      run: (transaction, text) => db.query(text, { transaction }),
      nest: (transaction, work) => db.transaction({ transaction }, work),
      commit: (tx) => tx.commit(),
      close: () => db.close(),
    }
  },
}

const kysely: OwnClient = {
  name: 'Kysely',
  async open(url, { poolSize } = {}) {
    const { CamelCasePlugin, CompiledQuery, Kysely, ParseJSONResultsPlugin, PostgresDialect, sql } =
      await import('kysely')
    const pool = openPool(url, poolSize)
    const db = new Kysely({
      dialect: new PostgresDialect({ pool }),
      plugins: [new CamelCasePlugin(), new ParseJSONResultsPlugin()],
    })
    return {
      db,
      ...withWays({
        'a builder': async (tx = db, id) => tx.insertInto('orders').values({ id }).execute(),
        'a template': async (tx = db, id) =>
          sql`insert into orders (id) values (${id})`.execute(tx),
        'a compiled query': async (tx = db, id) => tx.executeQuery(CompiledQuery.raw(INSERT, [id])),
        'a derived instance': async (tx = db, id) =>
          tx.withoutPlugins().withSchema('public').insertInto('orders').values({ id }).execute(),
      }),
      run: async (tx = db, text) => sql.raw(text).execute(tx),
      begin: (work) => db.transaction().execute(work),
      close: () => db.destroy(),
    }
  },
}

const drizzle = (driver: OwnClient): OwnClient => ({
  name: `Drizzle over ${driver.name}`,
  async open(url, options) {
    const { pgTable, text: textColumn } = await import('drizzle-orm/pg-core')
    const library = await (driver === pg
      ? import('drizzle-orm/node-postgres')
      : import('drizzle-orm/postgres-js'))
    const inner = await driver.open(url, options)
    const db = Reflect.apply(library.drizzle, undefined, [{ client: inner.db }])
    const orders = pgTable('orders', { id: textColumn() })
    return {
      db,
      ...withWays({
        'a builder': async (tx = db, id) => tx.insert(orders).values({ id }),
        '`execute`': async (tx = db, id) => tx.execute(`insert into orders (id) values ('${id}')`),
        'a prepared statement': async (tx = db, id) =>
          tx.insert(orders).values({ id }).prepare('insert').execute(),
      }),
      run: async (tx = db, text) => tx.execute(text),
      begin: (work) => db.transaction(work),
      nest: (tx, work) => tx.transaction(work),
      close: () => inner.close(),
    }
  },
})

/** An extension of Prisma that changes nothing. */
const $allOperations = ({ args, query }: { args: unknown; query: Function }) => query(args)

/** Most applications extend their client, which wraps it in a proxy. */
const prisma: OwnClient = {
  name: 'Prisma',
  async open(url, { poolSize = 4 } = {}) {
    const { Prisma, PrismaClient } = await import('./prisma-client.ts')
    const { PrismaPg } = await import('@prisma/adapter-pg')
    const [major = 0, minor = 0] = Prisma.prismaVersion.client.split('.').map(Number)
    const config = { connectionString: url, max: poolSize }
    const pool = major < 6 ? new nodePostgres.Pool(config) : undefined
    const base = new PrismaClient({
      adapter: new PrismaPg(pool ?? config),
      // Holdfast must replace these limits with its own.
      transactionOptions: { maxWait: 1, timeout: 1 },
    })
    const db = base.$extends({ query: { $allOperations } })
    const nestedWrite: Way = async (tx = db, id) => {
      const connectOrCreate = [id, `${id} b`].map((each) => ({
        where: { id: each },
        create: { id: each },
      }))
      return tx.batches.create({ data: { id, orders: { connectOrCreate } } })
    }
    return {
      db,
      ...withWays({
        "a model's method": async (tx = db, id) => tx.orders.createMany({ data: [{ id }] }),
        'a nested write': nestedWrite,
        'a template': async (tx = db, id) => tx.$executeRaw`insert into orders (id) values (${id})`,
      }),
      run: async (tx = db, text) => tx.$executeRawUnsafe(text),
      begin: (work) => db.$transaction(work, { maxWait: 120_000, timeout: 120_000 }),
      ...((major > 7 || (major === 7 && minor >= 5)) && {
        nest: (tx, work) => tx.$transaction(work, { timeout: 120_000 }),
      }),
      leaksAfterFailedCommit: major === 6,
      close: () => base.$disconnect().then(() => pool?.end()),
    }
  },
}

/** The type that Prisma's own engine declares for a parameter. It leaves null to the server. */
function prismaTypeOf(value: unknown): string {
  if (Array.isArray(value)) {
    const item = prismaTypeOf(value.find((each) => each !== null))
    return item && `${item}[]`
  }
  if (typeof value === 'number') return Number.isInteger(value) ? '::int8' : '::float8'
  if (value instanceof Uint8Array) return '::bytea'
  if (typeof value === 'boolean') return '::boolean'
  return typeof value === 'string' ? '::text' : ''
}

/** Runs a raw query as that engine does, which also has its own errors. */
async function runAsPrisma(client: PoolClient, text: string, values: unknown[]) {
  const typed = text.replaceAll(/\$(\d+)/g, (all, n) => `(${all}${prismaTypeOf(values[n - 1])})`)
  try {
    return await client.query(typed, values)
  } catch (error) {
    const { code, message, severity } = Object(error)
    const fields =
      severity === 'ERROR' ? { code: 'P2010', meta: { code, message } } : { code: 'P1017' }
    throw Object.assign(
      new Error(`Raw query failed. Code: \`${code}\`. Message: \`${message}\``),
      fields,
    )
  }
}

interface EngineRequest {
  readonly transaction: { readonly id: string } | undefined
  readonly protocolQuery: { query: { arguments: { query: string; values: unknown[] } } }
}

/** Stands in for Prisma 5 and 6 with their native engine, which is not distributed through npm. */
const prismaEngine: OwnClient = {
  name: "Prisma's native engine",
  async open(url, { poolSize } = {}) {
    const pool = openPool(url, poolSize).on('connect', (client) => client.on('error', ignore))
    const clients = new Map<unknown, PoolClient>()
    const shared = {
      _requestHandler: {
        async request({ transaction, protocolQuery }: EngineRequest) {
          const { query, values } = protocolQuery.query.arguments
          if (transaction === undefined) return pool.query(query, values)
          const client = clients.get(transaction.id)
          if (client !== undefined) return runAsPrisma(client, query, values)
          throw Object.assign(new Error('Transaction already closed'), { code: 'P2028' })
        },
      },
      _engine: {
        name: 'LibraryEngine',
        async transaction(
          action: string,
          _headers: object,
          { id = randomUUID() }: { id?: string },
        ) {
          const client = action === 'start' ? await pool.connect() : clients.get(id)
          if (client === undefined) return { id }
          if (action === 'start') clients.set(id, client)
          else clients.delete(id)
          await runAsPrisma(client, action === 'start' ? 'begin' : action, []).finally(
            () => action !== 'start' && client.release(),
          )
          return { id }
        },
      },
    }
    const { _requestHandler: handler, _engine: engine } = shared
    const methodsOf = (transaction?: { kind: 'itx'; id: string }) => {
      const request = async (query: string, values: unknown[]) =>
        handler.request({
          transaction,
          protocolQuery: { query: { arguments: { query, values } } },
        })
      return {
        ...shared,
        [Symbol.for('prisma.client.transaction.id')]: transaction?.id,
        $queryRawUnsafe: async (text: string, ...values: unknown[]) =>
          (await request(text, values)).rows,
        $executeRawUnsafe: async (text: string, ...values: unknown[]) =>
          (await request(text, values)).rowCount,
      }
    }
    const db = {
      ...methodsOf(),
      $connect: ignore,
      async $transaction(work: (tx: object) => Promise<unknown>) {
        const info = await engine.transaction('start', {}, {})
        try {
          await work(methodsOf({ kind: 'itx', ...info }))
          await engine.transaction('commit', {}, info)
        } catch (error) {
          await engine.transaction('rollback', {}, info).catch(ignore)
          throw error
        }
      },
    }
    return {
      db,
      ...withWays({ 'a raw query': (tx = db, id) => tx.$executeRawUnsafe(INSERT, id) }),
      run: (tx = db, text) => tx.$executeRawUnsafe(text),
      begin: (work) => db.$transaction(work),
      close: () => pool.end(),
    }
  },
}

/** The libraries under their own names. The check of the packages installs several versions of each. */
export const INSTALLED_CLIENTS: readonly OwnClient[] = [
  typeorm,
  knex,
  sequelize,
  kysely,
  drizzle(pg),
  drizzle(postgresJs('postgres')),
  prisma,
  pg,
  postgresJs('postgres'),
]

export const CLIENTS: readonly OwnClient[] = [
  ...INSTALLED_CLIENTS,
  drizzle(postgresJs('postgres-4')),
  prismaEngine,
  postgresJs('postgres-4'),
]

/** Returns the client with a name. */
export function clientNamed(name: string): OwnClient {
  return CLIENTS.find((each) => each.name === name) ?? assert.fail(name)
}
