/**
 * Conformance suite for lease stores. A lease has one holder at a time, and its fencing token only
 * increases.
 *
 * Two holders share one store. The tests expire a lease by updating its row, because expiry follows
 * the database clock.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import {
  type Lease,
  type LeaseStore,
  createLeaseStore,
  expireAllLeases,
} from '../../packages/holdfast/src/coordination/index.ts'
import { engines } from '../support/databases.ts'
import { clear, eventDatabase, manualWorld, type ManualWorld } from '../support/event-world.ts'

const TTL_MS = 5_000

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const createStore = (holder: string, world: ManualWorld = manualWorld()): LeaseStore =>
    createLeaseStore({ database, clock: world.clock, holder, ttlMs: TTL_MS })

  describe(`leases on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    async function expire(): Promise<void> {
      await database.query(`update hf.lease set expires_at = 'epoch'`)
    }

    test('a lease has one holder at a time', async () => {
      const [first, second] = [createStore('a'), createStore('b')]

      const won = await first.acquire(['x', 'y'])
      const lost = await second.acquire(['y', 'z'])

      assert.deepEqual(names(won), ['x', 'y'])
      assert.deepEqual(names(lost), ['z'])
    })

    test('L3: a renewal keeps the token and extends the lease', async () => {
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

    test('L3: any holder can acquire an expired lease, and gets a higher token', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      const [before] = await first.acquire(['x'])
      await expire()

      const [taken] = await second.acquire(['x'])
      await expire()
      const [back] = await second.acquire(['x'])

      assert.ok(before && taken && back)
      assert.ok(before.token < taken.token)
      assert.ok(taken.token < back.token)
      assert.deepEqual(await first.acquire(['x']), [])
    })

    test('L4: a released lease is available immediately, and its token keeps increasing', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      const leases = await first.acquire(['x'])

      await first.release(leases)
      const [next] = await second.acquire(['x'])

      assert.ok(leases[0] && next && next.token > leases[0].token)
    })

    test('an acquired lease reports whether its previous holder let it expire', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      const initial = await first.acquire(['x'])
      const renewed = await first.acquire(['x'])
      await expire()
      const inherited = await second.acquire(['x'])
      await second.release(inherited)
      const afterRelease = await first.acquire(['x'])

      assert.deepEqual(
        [initial, renewed, inherited, afterRelease].map(([lease]) => lease?.isInherited),
        [false, false, true, false],
      )
    })

    test('releasing a lost lease does not affect its new holder', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      const lost = await first.acquire(['x'])
      await expire()
      const [taken] = await second.acquire(['x'])

      await first.release(lost)
      const [renewed] = await second.acquire(['x'])

      assert.equal(renewed?.token, taken?.token)
    })

    test('L1: process clocks do not affect expiry', async () => {
      const [behind, ahead] = [manualWorld(), manualWorld()]
      ahead.advance(3_600_000)

      await createStore('a', behind).acquire(['x'])

      assert.deepEqual(await createStore('b', ahead).acquire(['x']), [])
    })

    test('L2: a holder measures its deadline from before the request and stops before the lease expires', async () => {
      const world = manualWorld()
      const slow = createLeaseStore({
        database: {
          ...database,
          query: async (text, params, options) => {
            world.advance(2_000)
            return database.query(text, params, options)
          },
        },
        clock: world.clock,
        holder: 'a',
        ttlMs: TTL_MS,
      })

      const [lease] = await slow.acquire(['x'])

      assert.equal(lease?.deadline.remainingMs(), 2_500)
    })

    test('L5: the high bits of a token contain the WAL timeline', async () => {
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
      const lock = database.transaction({ timeoutMs: 9_000 }, async (tx) => {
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

    test('L6: a takeover waits for a fenced transaction, but a renewal does not', async () => {
      const [first, second] = [createStore('a'), createStore('b')]
      await first.acquire(['x'])
      const events: string[] = []
      const release = Promise.withResolvers<void>()
      const fenced = Promise.withResolvers<void>()
      const fence = database.transaction({ timeoutMs: 9_000 }, async (tx) => {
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
      for (let polls = 0; polls < 2_000; polls += 1) {
        const { rows } = await database.query('select 1 from pg_locks where not granted')
        if (rows.length >= count) return
      }
      assert.fail(`fewer than ${count} lock requests are waiting`)
    }
  })
}

function names(leases: readonly Lease[]): string[] {
  return leases.map((each) => each.name).toSorted()
}
