/**
 * When a relay reads from the front, and when it must not: its low-water marks, on a real PostgreSQL.
 *
 * Method: a database that tells from where the relay reads, and may be slow where that is the front, as it is
 * while a forgotten transaction keeps millions of delivered events from being cleared away.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import { postgres } from '../support/databases.ts'
import { counted, EDGE, recorder, Relays, steps } from '../support/event-relays.ts'
import { clear, emitSteps, eventDatabase, manualWorld, until } from '../support/event-world.ts'

/** The time that a look for the lowest row has, in ms; a reading has less. */
const LONG_MS = 60_000

/** Partitions that somebody has. */
const HELD = `select count(*)::int as n from hf.lease where expires_at > clock_timestamp()`

describe('the marks of a relay', async () => {
  const database = await eventDatabase(await postgres.fresh())
  const relays = new Relays(database)
  after(() => database.close())
  beforeEach(() => clear(database))
  afterEach(() => relays.stop())

  /** The same database; hears of each reading whether it began at the front. */
  const watched = (heard: (isFromTheFront: boolean) => Promise<void> | void): Database => ({
    ...database,
    queryAll: async (statements, options) => {
      const marks = statements.flatMap(({ params = [] }) => params.filter(Array.isArray)).flat()
      if (marks.length > 0 && (options?.timeoutMs ?? 0) < LONG_MS) await heard(marks.includes('0'))
      return database.queryAll(statements, options)
    },
  })

  test('one that is started while each reading from the front takes too long begins all the same', async () => {
    const world = manualWorld()
    const broker = recorder()
    const slow = watched(async (isFromTheFront) => {
      if (!isFromTheFront) return
      // Meanwhile no lease was renewed.
      await database.query(`update hf.lease set expires_at = '-infinity'`)
      throw new HoldfastError('HF_DB_TIMEOUT', { detail: 'it took too long' })
    })
    const { site } = relays.start(broker, world, slow)

    await emitSteps(site, 'placed', counted('k', 3))
    await until(world, () => steps(broker, EDGE).length === 3)

    assert.deepEqual(steps(broker, EDGE), counted('k', 3))
  })

  test('one that finds another server reads from the front, and not because a lease ran out', async () => {
    const world = manualWorld()
    const broker = recorder()
    let isLastFromTheFront = true
    const told = watched((isFromTheFront) => void (isLastFromTheFront = isFromTheFront))
    const { site } = relays.start(broker, world, told)
    await emitSteps(site, 'placed', counted('k', 200))
    await until(world, () => !isLastFromTheFront)

    const losing = async (token: string): Promise<void> => {
      const [held] = (await database.query<{ n: number }>(HELD)).rows
      await database.query(
        `update hf.lease set holder = 'another', expires_at = '-infinity', token = ${token}`,
      )
      await until(world, async () => (await database.query(HELD)).rows[0]?.['n'] === held?.n)
    }
    await losing('token')
    await until(world, () => world.clock.monotonicMs() % 5_000 < 500)
    const isFromTheFront = isLastFromTheFront
    await losing('token + (1::bigint << 32)')
    await until(world, () => isLastFromTheFront)

    assert.equal(isFromTheFront, false)
    assert.equal(steps(broker, EDGE).length, 200)
  })
})
