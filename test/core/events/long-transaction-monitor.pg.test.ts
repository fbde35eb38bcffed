/**
 * Tests the report of long-running transactions. It needs PostgreSQL, because PGlite has only one
 * connection.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Client } from 'pg'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { LongTransactionMonitor } from '../../../src/core/events/outbox/long-transaction-monitor.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventDatabase, manualWorld } from '../../support/event-world.ts'

const url = await freshPostgresUrl()
const database = await eventDatabase(connectPostgres({ url }))
after(() => database.close())

/** A database wrapper that makes every transaction appear to be one hour older. */
const anHourLater = {
  ...database,
  query: <Row>(text: string, params?: readonly unknown[]) =>
    database.query<Row>(text.replaceAll('xact_start', `(xact_start - interval '1 hour')`), params),
}

test('a long-running transaction is reported once a minute with its process, application and age', async () => {
  const forgotten = new Client({ connectionString: url, application_name: 'lunch' })
  await forgotten.connect()
  await forgotten.query('begin isolation level repeatable read; select 1 from seen')
  const { rows } = await forgotten.query<{ pid: number }>('select pg_backend_pid() as pid')
  const world = manualWorld()
  const monitor = new LongTransactionMonitor(anHourLater, world.clock)
  const isReported = (error: unknown): boolean =>
    isHoldfastError(error, 'HF_DB_LONG_TRANSACTION') &&
    error.detail.startsWith(`process ${rows[0]?.pid} (lunch, idle in transaction) has had`) &&
    /open for 36\d\d s$/.test(error.detail)

  world.advance(10_000)
  await assert.rejects(monitor.check(), isReported)
  world.advance(10_000)
  await monitor.check()
  world.advance(60_000)
  await assert.rejects(monitor.check(), isReported)
  await forgotten.end()
  world.advance(60_000)
  await monitor.check()
})

test('a recent transaction is not reported', async () => {
  const busy = new Client({ connectionString: url })
  await busy.connect()
  await busy.query('begin isolation level repeatable read; select 1 from seen')
  const world = manualWorld()
  const monitor = new LongTransactionMonitor(database, world.clock)

  world.advance(10_000)
  await monitor.check()
  await busy.end()
})
