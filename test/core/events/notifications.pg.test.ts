/**
 * Tests notifications between two processes that share an outbox, of which only one holds the
 * leases.
 *
 * PostgreSQL delivers notifications in real time. The clock of the lease holder is stopped, so it
 * never polls.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import type { Database } from '../../../src/core/db/database.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { Relays, recordingBroker } from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  manualWorld,
  outboxSize,
  trackStatements,
  until,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'

const real = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const url = await freshPostgresUrl()
const database = await eventDatabase(connectPostgres({ url }))
const [one, other] = [connect(), connect()]
after(() => Promise.all([database, one, other].map((each) => each.close())))
const relays = new Relays(database)

/** Opens the pool of one process. `until` waits for its statements, so a slow one does not outlast a lease. */
function connect(): Database {
  const pool = openDatabase(connectPostgres({ url }), real)
  return {
    ...trackStatements(pool),
    isServer: true,
    listen: (channel, onNotification) => pool.listen?.(channel, onNotification),
  }
}

const listeners = async (): Promise<number[]> => {
  const { rows } = await database.query<{ pid: number }>(
    `select pid from pg_stat_activity
     where query = 'listen "hf.outbox"' and datname = current_database()`,
  )
  return rows.map(({ pid }) => pid)
}

describe('notifications between processes', () => {
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  test('a commit in one process wakes the relay of another that holds the lease', async () => {
    const [holderWorld, emitterWorld] = [manualWorld(), manualWorld()]
    const broker = recordingBroker()
    const holder = relays.start(broker, holderWorld, one)
    await eventually(() => holder.serviceContext.telemetry.some((each) => each.type === 'lease'))
    const { serviceContext } = relays.start(recordingBroker(), emitterWorld, other)
    await eventually(async () => (await listeners()).length === 2)

    await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }])
    await eventually(() => broker.sent.length === 2)

    assert.equal(holderWorld.clock.monotonicMs(), 0, 'the relay did not poll')
    assert.equal(emitterWorld.clock.monotonicMs(), 0, 'the notification did not wait')
    await eventually(async () => (await outboxSize(database)) === 0)
  })

  test('lease-holder-is-silent: a process that holds every partition sends no notification', async () => {
    const world = manualWorld()
    const statements: string[] = []
    const recording: Database = {
      ...one,
      query: (text, params, options) => {
        statements.push(text)
        return one.query(text, params, options)
      },
      queryAll: (all, options) => {
        statements.push(...all.map(({ text }) => text))
        return one.queryAll(all, options)
      },
    }
    const holder = relays.start(recordingBroker(), world, recording)
    await eventually(() => holder.serviceContext.telemetry.some((each) => each.type === 'lease'))
    await eventually(async () => (await listeners()).length === 1)
    statements.length = 0

    await emitSteps(holder.serviceContext, 'placed', [{ key: 'a', n: 1 }])
    await until(world, async () => (await outboxSize(database)) === 0)

    assert.ok(statements.length > 0)
    assert.deepEqual(
      statements.filter((text) => text.includes('pg_notify')),
      [],
    )
  })

  test('polling finds events behind a pooler that accepts LISTEN but drops notifications', async () => {
    const [holderWorld, emitterWorld] = [manualWorld(), manualWorld()]
    const withoutNotifications: Database = {
      ...one,
      listen: () => () => undefined,
    }
    const broker = recordingBroker()
    const holder = relays.start(broker, holderWorld, withoutNotifications)
    await eventually(() => holder.serviceContext.telemetry.some((each) => each.type === 'lease'))
    const { serviceContext } = relays.start(recordingBroker(), emitterWorld, other)

    await emitSteps(serviceContext, 'placed', [{ key: 'a', n: 1 }])
    await until(holderWorld, () => broker.sent.length === 2)

    await eventually(async () => (await outboxSize(database)) === 0)
  })

  test('a disconnected listener reconnects automatically', async () => {
    relays.start(recordingBroker(), manualWorld(), one)
    await eventually(async () => (await listeners()).length === 1)
    const [pid] = await listeners()

    await database.query('select pg_terminate_backend($1)', [pid])

    await eventually(async () => (await listeners()).some((each) => each !== pid))
  })
})
