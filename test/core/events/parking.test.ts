/**
 * Tests which keys a consumer's parked events block, and the limit on the number of parked events.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import { Parking } from '../../../packages/holdfast/src/events/broker/parking.ts'
import { encodePrincipal } from '../../../packages/holdfast/src/execution/auth/index.ts'
import { engines } from '../../support/databases.ts'
import { EDGE } from '../../support/event-relays.ts'
import {
  clear,
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
} from '../../support/event-world.ts'

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const { system, inventory: service } = eventSystem()
  const serviceContext = createTestContext({ system, service }, { world: manualWorld(), database })
  const parking = new Parking(serviceContext, { edge: EDGE, partition: 0 }, ['orders.noted'])

  /** Parks `count` dead letters in one statement. */
  const park = async (count: number, event: string, key = ''): Promise<void> => {
    await database.query(
      `insert into hf.outbox (edge, partition, id, key, payload, headers, last_error, due_at)
       select $1, 0, $2 || n, $3, '1', jsonb_build_object('event', $2::text), 'no', 'infinity'
       from generate_series(1, $4::int) as n`,
      [EDGE, event, key, count],
    )
  }

  describe(`parking on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('K1: a parked event blocks its key, and one without a key blocks nothing', async () => {
      await park(1, 'orders.counted')
      await park(1, 'orders.placed', 'k')

      assert.deepEqual(await parking.findBlockedKeys(['', 'k', 'other']), ['k'])
    })

    test('a parked event keeps its principal', async () => {
      const principal = encodePrincipal({ id: 'ada', tenant: 'acme' })
      const message = { id: 'e1', edge: EDGE, event: 'orders.placed', key: 'k', payload: 1 }

      await parking.park({ ...message, time: '', traceparent: '', principal }, undefined)

      const { rows } = await database.query(
        `select headers->>'principal' as principal, headers->>'account' as account from hf.outbox`,
      )
      assert.deepEqual(rows, [{ principal, account: 'acme' }])
    })

    test('K1, K3: 10,000 parked events without a key stop the queue instead of hiding a blocked key', async () => {
      await park(10_000, 'orders.counted')
      await park(1, 'orders.placed', 'k')

      await assert.rejects(parking.findBlockedKeys(['k']), (error) =>
        isHoldfastError(error, 'HF_OUTBOX_FULL'),
      )
    })

    test('K1: a pending parked event blocks its key even if dead letters of its type are skipped', async () => {
      await park(1, 'orders.noted', 'k')
      await database.query('update hf.outbox set due_at = null, last_error = null')

      assert.deepEqual(await parking.findBlockedKeys(['k']), ['k'])
    })

    test('K1, K3: skipped dead letters block no key and do not count toward the limit', async () => {
      await park(10_000, 'orders.noted', 'k')

      assert.deepEqual(await parking.findBlockedKeys(['k']), [])
    })
  })
}
