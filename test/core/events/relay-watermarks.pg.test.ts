/**
 * Tests when a relay fetches from its low watermarks and when it scans from the start of the
 * outbox, on PostgreSQL.
 *
 * A database wrapper reports where each fetch starts. It can make scans from the start time out, as
 * they do when a long-running transaction keeps vacuum from removing millions of delivered events.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { postgres } from '../../support/databases.ts'
import {
  numberedSteps,
  EDGE,
  recordingBroker,
  Relays,
  sentSteps,
} from '../../support/event-relays.ts'
import { clear, emitSteps, eventDatabase, manualWorld, until } from '../../support/event-world.ts'

/** The timeout of the query for the lowest row, in milliseconds. A fetch has a shorter one. */
const SCAN_TIMEOUT_MS = 60_000

/** Counts the partitions that are leased. */
const COUNT_LEASES = `select count(*)::int as n from hf.lease where expires_at > clock_timestamp()`

describe('the low watermarks of a relay', async () => {
  const database = await eventDatabase(await postgres.fresh('core'))
  const relays = new Relays(database)
  after(() => database.close())
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  /** Wraps the database and reports, for each fetch, whether it scans from the start. */
  const observeFetches = (onFetch: (isFullScan: boolean) => Promise<void> | void): Database => ({
    ...database,
    queryAll: async (statements, options) => {
      const watermarks = statements
        .flatMap(({ params = [] }) => params.filter(Array.isArray))
        .flat()
      if (watermarks.length > 0 && (options?.timeoutMs ?? 0) < SCAN_TIMEOUT_MS)
        await onFetch(watermarks.includes('0'))
      return database.queryAll(statements, options)
    },
  })

  test('a new relay delivers even if every fetch from the start times out', async () => {
    const world = manualWorld()
    const broker = recordingBroker()
    const slow = observeFetches(async (isFullScan) => {
      if (!isFullScan) return
      // No lease was renewed during the slow query.
      await database.query(`update hf.lease set expires_at = '-infinity'`)
      throw new HoldfastError('HF_DB_TIMEOUT', { detail: 'it took too long' })
    })
    const { serviceContext } = relays.start(broker, world, slow)

    await emitSteps(serviceContext, 'placed', numberedSteps('k', 3))
    await until(world, () => sentSteps(broker, EDGE).length === 3)

    assert.deepEqual(sentSteps(broker, EDGE), numberedSteps('k', 3))
  })

  test('a relay scans from the start after a database failover, but not after a lease expires', async () => {
    const world = manualWorld()
    const broker = recordingBroker()
    let wasFullScan = true
    const observed = observeFetches((isFullScan) => void (wasFullScan = isFullScan))
    const { serviceContext, relay } = relays.start(broker, world, observed)
    // An idle relay would release its leases and sleep.
    const untilWhileBusy = async (isDone: () => boolean | Promise<boolean>): Promise<void> =>
      until(world, async () => {
        relay.wake([])
        return isDone()
      })
    await emitSteps(serviceContext, 'placed', numberedSteps('k', 200))
    await untilWhileBusy(() => !wasFullScan)

    const loseLeases = async (token: string): Promise<void> => {
      const [held] = (await database.query<{ n: number }>(COUNT_LEASES)).rows
      await database.query(
        `update hf.lease set holder = 'another', expires_at = '-infinity', token = ${token}`,
      )
      await untilWhileBusy(
        async () => (await database.query(COUNT_LEASES)).rows[0]?.['n'] === held?.n,
      )
    }
    await loseLeases('token')
    await untilWhileBusy(() => world.clock.monotonicMs() % 5_000 < 500)
    const isFullScan = wasFullScan
    await loseLeases('token + (1::bigint << 32)')
    await untilWhileBusy(() => wasFullScan)

    assert.equal(isFullScan, false)
    assert.equal(sentSteps(broker, EDGE).length, 200)
  })
})
