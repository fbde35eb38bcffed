/**
 * Tests X4 by passing each library's client where a transaction is expected. Real transactions are
 * covered in test/conformance/adopt.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PGlite } from '@electric-sql/pglite'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Kysely, PostgresDialect } from 'kysely'
import { Client, Pool } from 'pg'
import postgres from 'postgres'
import { isHoldfastError } from '../../base/errors/index.ts'
import { fromDrizzle } from './drizzle.ts'
import { fromPg, fromPglite, fromPrisma } from './from-client.ts'
import { fromKysely } from './kysely.ts'
import { fromPostgresJs } from './postgres-js.ts'

test('X4: a pool or client is rejected with HF_DB_OUTSIDE_TRANSACTION before anything is sent', async () => {
  const pool = new Pool()
  const pglite = new PGlite()
  const prisma = {
    $connect: () => undefined,
    $queryRawUnsafe: async () => [],
    $executeRawUnsafe: async () => 0,
  }
  for (const adapt of [
    () => fromPg(pool),
    () => fromPglite(pglite),
    () => fromPrisma(prisma),
    () => fromDrizzle(drizzle({ client: pool })),
    () => fromKysely(new Kysely<unknown>({ dialect: new PostgresDialect({ pool }) })),
    () => fromPostgresJs(postgres('postgres://unused@127.0.0.1:1/nothing')),
  ])
    assert.throws(
      adapt,
      (error) => isHoldfastError(error, 'HF_DB_OUTSIDE_TRANSACTION'),
      String(adapt),
    )
  await Promise.all([pool.end(), pglite.close()])
})

test('X4: a single client is accepted, because it may be in a manually started transaction', () => {
  const client = new Client()

  assert.doesNotThrow(() => fromPg(client))
  assert.doesNotThrow(() => fromDrizzle(drizzle({ client })))
})

test("`fromPg` says what to pass in place of an ORM's manager", async () => {
  // TypeORM's `query` returns the rows, and its type is `any`.
  const manager = { query: async () => [] as never }

  await assert.rejects(fromPg(manager).query('select 1', []), { fix: /queryRunner/ })
})
