/**
 * Runs the conformance suite for lease stores on the database, and tests what is specific to it.
 *
 * Two holders share one store. The tests expire a lease by updating its row, because expiry follows
 * the database clock.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import {
  createLeaseStore,
  expireAllLeases,
  type LeaseStore,
} from '../../src/core/db/leases/lease.ts'
import { engines } from '../support/databases.ts'
import { clear, eventDatabase, manualWorld } from '../support/event-world.ts'
import { eventually } from '../support/eventually.ts'
import { testLeaseStore, TTL_MS } from './lease-store-suite.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const createStore = (holder: string): LeaseStore =>
    createLeaseStore({ database, clock: manualWorld().clock, holder, ttlMs: TTL_MS })

  describe(`leases on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    async function expire(): Promise<void> {
      await database.query(`update hf.lease set expires_at = 'epoch'`)
    }

    testLeaseStore({
      createStore: (holder, clock, onRequest) =>
        createLeaseStore({
          database: {
            ...database,
            query: async (text, params, options) => {
              onRequest()
              return database.query(text, params, options)
            },
          },
          clock,
          holder,
          ttlMs: TTL_MS,
        }),
      expire,
    })

    test('lease-tokens-never-decrease: a renewal keeps the token and extends the lease', async () => {
      const store = createStore('a')
      const [before] = await store.acquire(['x'])
      await database.query(`update hf.lease set expires_at = clock_timestamp() + interval '1 s'`)

      const [renewed] = await store.acquire(['x'])

      assert.equal(renewed?.token, before?.token)
      const { rows } = await database.query(
        `select expires_at > clock_timestamp() + interval '3 s' as longer from hf.lease`,
      )
      assert.deepEqual(rows, [{ longer: true }])
    })

    test('failover-never-reissues-tokens: the high bits of a token contain the WAL timeline', async () => {
      const [lease] = await createStore('a').acquire(['x'])

      assert.equal(lease?.token, (1n << 32n) + 1n)
    })

    test('(name, token) is unique, so a takeover waits for transactions that have locked the row', async () => {
      const { rows } = await database.query<{ columns: string }>(
        `select pg_get_constraintdef(oid) as columns from pg_constraint
         where conrelid = 'hf.lease'::regclass and contype = 'u'`,
      )

      assert.deepEqual(
        rows.map((row) => row.columns),
        ['UNIQUE (name, token)'],
      )
    })

    if (database.exclusive) {
      test('expireAllLeases expires the leases of earlier processes', async () => {
        const [before] = await createStore('a').acquire(['x', 'y'])

        const expiredCount = await expireAllLeases(database)
        const [taken] = await createStore('b').acquire(['x'])

        assert.equal(expiredCount, 2)
        assert.equal(taken?.isInherited, true)
        assert.ok(before && taken && taken.token > before.token)
      })
      return
    }

    test('expireAllLeases fails if other processes may be using the database', async () => {
      await assert.rejects(expireAllLeases(database), /exclusive/)
    })

    test('exactly one of ten concurrent holders acquires an expired lease', async () => {
      await createStore('old').acquire(['x'])
      await expire()
      const release = Promise.withResolvers<void>()
      const locked = Promise.withResolvers<void>()
      const lock = database.transaction({ timeoutMs: 120_000 }, async (tx) => {
        await tx.query('select 1 from hf.lease for update')
        locked.resolve()
        await release.promise
      })
      await locked.promise

      const acquisitions = Array.from({ length: 10 }, (_, n) => createStore(`h${n}`).acquire(['x']))
      await waitForBlockedLocks(10)
      release.resolve()
      await lock
      const granted = (await Promise.all(acquisitions)).flat()

      assert.deepEqual(
        granted.map((each) => each.token),
        [(1n << 32n) + 2n],
      )
    })

    test('renewals-never-wait-for-fences: a takeover waits for a fenced transaction, but a renewal does not', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      await first.acquire(['x'])
      const events: string[] = []
      const release = Promise.withResolvers<void>()
      const fenced = Promise.withResolvers<void>()
      const fence = database.transaction({ timeoutMs: 120_000 }, async (tx) => {
        await tx.query(`select 1 from hf.lease where name = 'x' for key share`)
        fenced.resolve()
        await release.promise
        events.push('fenced work ends')
      })
      await fenced.promise

      await first.acquire(['x'])
      events.push('renewed')
      await expire()
      const takeover = second.acquire(['x']).finally(() => events.push('taken'))
      await waitForBlockedLocks(1)
      release.resolve()
      await fence
      const leases = await takeover

      assert.deepEqual(events, ['renewed', 'fenced work ends', 'taken'])
      assert.equal(leases.length, 1)
    })

    async function waitForBlockedLocks(count: number): Promise<void> {
      const waiters = 'select 1 from pg_locks where not granted'
      await eventually(async () => (await database.query(waiters)).rowCount >= count)
    }
  })
}
