/**
 * What a consumer has parked: which keys it blocks, and how much of it there may be.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { Parking } from '../../packages/holdfast/src/messaging/broker/parking.ts'
import { engines } from '../support/databases.ts'
import { EDGE } from '../support/event-relays.ts'
import { clear, eventDatabase, eventSystem, manualWorld, siteOf } from '../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const { system, inventory: service } = eventSystem()
  const site = siteOf({ system, service }, { world: manualWorld(), database })
  const parking = new Parking(site, { edge: EDGE, part: 0 }, ['orders.noted'])

  /** Parks so many dead letters at once. */
  const park = async (many: number, event: string, key = ''): Promise<void> => {
    await database.query(
      `insert into hf.outbox (edge, part, id, key, body, head, error, due_at)
       select $1, 0, $2 || n, $3, '1', jsonb_build_object('event', $2::text), 'no', 'infinity'
       from generate_series(1, $4::int) as n`,
      [EDGE, event, key, many],
    )
  }

  describe(`parking on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('K1: a parked event blocks its key, and one without a key blocks nobody', async () => {
      await park(1, 'orders.counted')
      await park(1, 'orders.placed', 'k')

      assert.deepEqual(await parking.blockedAmong(['', 'k', 'other']), ['k'])
    })

    test('K1, K3: 10,000 parked events without a key stop the queue, and hide no key that is blocked', async () => {
      await park(10_000, 'orders.counted')
      await park(1, 'orders.placed', 'k')

      await assert.rejects(parking.blockedAmong(['k']), (error) =>
        isHoldfastError(error, 'HF_OUTBOX_FULL'),
      )
    })

    test('K1: what waits for its turn blocks its key, though dead letters of its kind are skipped', async () => {
      await park(1, 'orders.noted', 'k')
      await database.query('update hf.outbox set due_at = null, error = null')

      assert.deepEqual(await parking.blockedAmong(['k']), ['k'])
    })

    test('K1, K3: dead letters that are skipped block no key and do not count', async () => {
      await park(10_000, 'orders.noted', 'k')

      assert.deepEqual(await parking.blockedAmong(['k']), [])
    })
  })
}
