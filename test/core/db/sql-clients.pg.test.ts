/**
 * Errors of the application's SQL clients. A SQL error says the same in logs and stored errors, whichever client has
 * thrown it, and a lost connection fails only its transaction.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import knex from 'knex'
import { Kysely, PostgresDialect, sql } from 'kysely'
import { Pool } from 'pg'
import postgresJs from 'postgres'
import { DataSource } from 'typeorm'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { describeError } from '../../../src/core/runtime/background/stored-values.ts'
import { redactFields } from '../../../src/core/telemetry/redact.ts'
import { findLibrary } from '../../../src/core/db/sql-clients/find-library.ts'
import { freshPostgresUrl } from '../../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

/** Parts of it look like the separator of Knex and like a stack frame. */
const VALUE = `'s3cr3t - s3cr3t\n    at s3cr3t'`

const MISTAKES = [
  [`select emial from users where email = ${VALUE}`, /column "emial" does not exist \(42703\)/],
  [`insert into users values (${VALUE}), (${VALUE})`, /unique constraint "users_pkey" \(23505\)/],
  [`select ${VALUE}::text - 1`, /operator does not exist: text - integer/],
  [`selct ${VALUE}`, /syntax error at or near "selct"/],
  [`select 1 ${VALUE}`, /withheld.*syntax error \(42601\)/],
  [`select to_tsquery(${VALUE})`, /withheld.*syntax error \(42601\)/],
  [`select ${VALUE}::int`, /withheld.*invalid input for a type \(22P02\)/],
  [
    `do $$ begin raise check_violation using message = ${VALUE}, table = 'users', constraint = 'adult'; end $$`,
    /withheld.*table "users", constraint "adult" \(23514\)/,
  ],
] as const

test('every client names the schema objects of an error, and none shows a value', async (t) => {
  const url = await freshPostgresUrl()
  const own = openDatabase(connectPostgres({ url }), world)
  const pool = new Pool({ connectionString: url })
  const tagged = postgresJs(url)
  const builder = knex({ client: 'pg', connection: url })
  const source = await new DataSource({ type: 'postgres', url }).initialize()
  t.after(() =>
    Promise.all([own.close(), pool.end(), tagged.end(), builder.destroy(), source.destroy()]),
  )
  const clients: Record<string, (text: string) => Promise<unknown>> = {
    tx: (text) => own.transaction({ timeoutMs: 30_000 }, (tx) => tx.application.query(text)),
    pg: (text) => pool.query(text),
    'postgres.js': (text) => tagged.unsafe(text),
    Knex: (text) => builder.raw(text),
    TypeORM: (text) => source.query(text),
    Drizzle: (text) => drizzle({ client: pool }).execute(text),
    Kysely: (text) => sql.raw(text).execute(new Kysely({ dialect: new PostgresDialect({ pool }) })),
  }
  await pool.query('create table users (email text primary key)')

  for (const [name, run] of Object.entries(clients)) {
    for (const [text, expected] of MISTAKES) {
      const cause = await run(text).catch((error: unknown) => error)
      for (const error of [cause, new Error(`could not run ${text}`, { cause })]) {
        const logged = JSON.stringify(redactFields(error)).replaceAll('\\"', '"')
        for (const shown of [describeError(error), logged]) {
          assert.match(shown, expected, `${name}: ${shown}`)
          assert.doesNotMatch(shown, /s3cr3t/, `${name}: ${shown}`)
        }
      }
    }
  }
})

test("a connection that is lost during Drizzle's BEGIN fails the transaction, and leaves room in the pool", async () => {
  const pool = new Pool({
    connectionString: await freshPostgresUrl(),
    max: 1,
    allowExitOnIdle: true,
  })
  const db = drizzle(pool.on('error', () => {}))
  const transact = async () =>
    findLibrary(db)?.transact(db, async () => {}, { connectTimeoutMs: 120_000, timeoutMs: 120_000 })
  pool.once('acquire', (client) => Object(client).connection.stream.destroy())

  await assert.rejects(transact(), /begin/)

  assert.equal(pool.totalCount, 0)
  await transact()
  await pool.end()
})
