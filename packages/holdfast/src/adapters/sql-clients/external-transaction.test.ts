/**
 * X4: the client of each library in the place of a transaction. That real transactions are taken is tried in
 * test/conformance/adopt.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PGlite } from '@electric-sql/pglite'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import { Client, Pool } from 'pg'
import postgres from 'postgres'
import { isHoldfastError } from '../../errors/index.ts'
import { fromDrizzle } from './drizzle.ts'
import { fromPg, fromPglite, fromPrisma } from './from-client.ts'
import { fromKysely } from './kysely.ts'
import { fromPostgresJs } from './postgres-js.ts'

test('X4: a pool or a client is no transaction, and is refused by name before anything is sent', async () => {
  const pool = new Pool()
  const pglite = new PGlite()
  const prisma = {
    $connect: () => undefined,
    $queryRawUnsafe: async () => [],
    $executeRawUnsafe: async () => 0,
  }
  for (const lend of [
    () => fromPg(pool),
    () => fromPglite(pglite),
    () => fromPrisma(prisma),
    () => fromDrizzle(drizzle({ client: pool })),
    () => fromKysely(new Kysely<unknown>({ dialect: new PostgresDialect({ pool }) })),
    () => fromPostgresJs(postgres('postgres://nobody@127.0.0.1:1/nothing')),
  ])
    assert.throws(
      lend,
      (error) => isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION'),
      String(lend),
    )
  await Promise.all([pool.end(), pglite.close()])
})

test('X4: a single client may be in a transaction that was begun by hand', () => {
  const client = new Client()

  assert.doesNotThrow(() => fromPg(client))
  assert.doesNotThrow(() => fromDrizzle(drizzle({ client })))
})
