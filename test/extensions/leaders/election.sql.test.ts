/**
 * Tests the lifecycle of an election on a manual clock, with a database that a test can make hang.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { Election, type Term } from '../../../src/extensions/leaders/election.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { engines } from '../../support/databases.ts'
import { clear, eventDatabase, manualWorld, until } from '../../support/event-world.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'

/** The database's own clock never gets this far during a test. */
const TTL_MS = 60_000

function startElection(database: Database) {
  const world = manualWorld()
  const state = { isHanging: false, renewals: 0 }
  const terms: (Term & { readonly finish: PromiseWithResolvers<void> })[] = []
  const changes: string[] = []
  const errors: unknown[] = []
  const query: Database['query'] = async (text, params, options) => {
    if (state.isHanging) await new Promise(() => {})
    if (text.includes('renewed as')) state.renewals += 1
    return database.query(text, params, options)
  }
  const election = new Election({
    name: 'job',
    world,
    database: { ...database, query },
    ttlMs: TTL_MS,
    externalLeases: undefined,
    scope: [],
    async work(term) {
      const finish = Promise.withResolvers<void>()
      terms.push(Object.assign(term, { finish }))
      await finish.promise
    },
    onChange: (_, change) => changes.push(change),
    onError: (error) => errors.push(error),
  })
  election.start()
  const wait = (isDone: () => boolean): Promise<void> =>
    until({ ...world, advance: () => world.advance(100) }, isDone)
  const term = async (number: number): Promise<(typeof terms)[number]> => {
    await wait(() => terms.length >= number)
    return terms[number - 1] ?? assert.fail()
  }
  return { world, state, changes, errors, election, wait, term }
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  await migrate(database, [], ALL_FEATURES)
  after(() => database.close())
  const isReleased = async (): Promise<boolean> =>
    (await database.query(`select 1 from hf.lease where expires_at = '-infinity'`)).rowCount === 1

  describe(`an election on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('term-ends-at-local-deadline: a renewal that hangs still ends the term before the lease expires', async () => {
      const { world, state, changes, wait, term } = startElection(database)
      const { signal } = await term(1)

      state.isHanging = true
      await wait(() => signal.aborted)

      assert.ok(world.clock.monotonicMs() < TTL_MS)
      assert.equal(Object(signal.reason).code, 'HF_LEASE_LOST')
      assert.deepEqual(changes, ['acquired', 'lost'])
    })

    test('lease-outlasts-the-work: on shutdown the lease is renewed until the work has stopped, and then released', async () => {
      const { state, changes, election, wait, term } = startElection(database)
      const first = await term(1)

      const stopped = election.stop()
      assert.equal(first.signal.aborted, true)
      await wait(() => state.renewals === 2)
      assert.equal(await isReleased(), false)
      first.finish.resolve()
      await stopped

      assert.equal(await isReleased(), true)
      assert.deepEqual(changes, ['acquired', 'released'])
    })

    test('lease-outlasts-the-work: work that ignores its signal is abandoned, and its lease is not released', async () => {
      const { errors, election, wait, term } = startElection(database)
      const first = await term(1)

      let hasStopped = false
      void election.stop().then(() => (hasStopped = true))
      await wait(() => hasStopped)

      assert.equal(await isReleased(), false)
      assert.equal(first.isHeld(), false)
      assert.match(String(errors), /ignored its signal/)
    })

    test('former-leaders-compete-again: a process that has lost the lease competes again', async () => {
      const { changes, wait, term } = startElection(database)
      const first = await term(1)

      await database.query(`update hf.lease set token = token + 1, holder = 'other'`)
      await wait(() => first.signal.aborted)
      first.finish.resolve()
      await database.query(`update hf.lease set expires_at = 'epoch'`)
      const second = await term(2)

      assert.equal(second.lease.token, first.lease.token + 2n)
      assert.notEqual(second.lease.holder, first.lease.holder)
      assert.deepEqual(changes, ['acquired', 'lost', 'acquired'])
    })

    test('work that throws is reported, and runs again in a new term', async () => {
      const { errors, changes, term } = startElection(database)
      const error = new Error('broken')

      ;(await term(1)).finish.reject(error)
      await term(2)

      assert.deepEqual(errors, [error])
      assert.deepEqual(changes, ['acquired', 'released', 'acquired'])
    })
  })
}
