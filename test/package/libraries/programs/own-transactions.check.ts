/** Work that starts in the transaction of an SQL client exists if and only if that transaction commits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PrismaPg } from '@prisma/adapter-pg'
import { PrismaClient } from '@prisma/client'
import { drizzle as drizzleOnPg } from 'drizzle-orm/node-postgres'
import { drizzle as drizzleOnPostgresJs } from 'drizzle-orm/postgres-js'
import { connect, job, startWorker, workflow } from 'holdfast'
import { CamelCasePlugin, Kysely, PostgresDialect } from 'kysely'
import pg from 'pg'
import postgres from 'postgres'
import { z } from 'zod'
import { createEnvironment, eventually, runSql } from './support.ts'

const holdfast = connect()

interface Client {
  transaction(work: (tx: object) => Promise<void>): Promise<unknown>
  /** Returns the client, which is not a transaction. */
  root(): object
}

const CLIENTS: Record<string, (drivers: { pool: pg.Pool; sql: postgres.Sql }) => Client> = {
  pg: ({ pool }) => ({
    async transaction(work) {
      const client = await pool.connect()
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
    root: () => pool,
  }),
  'postgres.js': ({ sql }) => ({
    transaction: (work) => sql.begin((tx) => work(tx)),
    root: () => sql,
  }),
  Kysely({ pool }) {
    const db = new Kysely({
      dialect: new PostgresDialect({ pool }),
      plugins: [new CamelCasePlugin()],
    })
    return {
      transaction: (work) => db.transaction().execute((tx) => work(tx)),
      root: () => db,
    }
  },
  'Drizzle on pg': ({ pool }) => ({
    transaction: (work) => drizzleOnPg(pool).transaction((tx) => work(tx)),
    root: () => drizzleOnPg(pool),
  }),
  'Drizzle on postgres.js': ({ sql }) => ({
    transaction: (work) => drizzleOnPostgresJs(sql).transaction((tx) => work(tx)),
    root: () => drizzleOnPostgresJs(sql),
  }),
  Prisma({ pool }) {
    const prisma = new PrismaClient({ adapter: new PrismaPg(pool) })
    const limits = { maxWait: 30_000, timeout: 30_000 }
    return {
      transaction: (work) => prisma.$transaction((tx) => work(tx), limits),
      root: () => prisma,
    }
  },
}

const INSERT = 'insert into notes values ($1)'

const note = job({
  name: 'note',
  input: z.object({ id: z.string() }),
  run: ({ input, complete }) => complete(({ tx }) => tx.defer(INSERT, [input.id])),
})

const review = workflow({
  name: 'review',
  input: z.string(),
  id: (id) => id,
  async run(w, id) {
    await w.transaction('note', ({ tx }) => tx.defer(INSERT, [id]))
  },
})

async function startWork(tx: object, key: string): Promise<void> {
  await holdfast.in(tx).runOnce(key, async () => {
    await holdfast.in(tx).jobs.enqueue(note, { id: `${key} job` }, { uniqueKey: key })
    await holdfast.in(tx).jobs.enqueueMany(note, [{ input: { id: `${key} many "\\$1` } }])
    await holdfast.in(tx).workflows.start(review, `${key} workflow`)
    return null
  })
}

for (const [name, open] of Object.entries(CLIENTS)) {
  test(`${name}: jobs, workflows and idempotency keys commit and roll back with the transaction`, async (t) => {
    const { DATABASE_URL: url, ...environment } = await createEnvironment()
    await runSql(url, 'create table notes (id text primary key)')
    const pool = new pg.Pool({ connectionString: url })
    const sql = postgres(url)
    const worker = await startWorker({ pool, jobs: [note], workflows: [review], environment })
    t.after(() => Promise.all([worker.drain(), pool.end(), sql.end()]))
    const client = open({ pool, sql })

    assert.throws(() => holdfast.in(client.root()), { code: 'HF_DB_OUTSIDE_TRANSACTION' })
    await assert.rejects(
      client.transaction((tx) => startWork(tx, 'undone').then(() => assert.fail('roll back'))),
      /roll back/,
    )
    assert.deepEqual(await runSql(url, 'select id from hf.job'), [])
    await client.transaction((tx) => startWork(tx, 'kept'))
    await client.transaction((tx) => startWork(tx, 'kept'))

    const expected = ['kept job', 'kept many "\\$1', 'kept workflow']
    await eventually(async () =>
      assert.deepEqual(await runSql(url, 'select id from notes order by id'), expected),
    )
  })
}
