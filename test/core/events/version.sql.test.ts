/**
 * Tests which events a consumer upcasts or rejects: other versions, events older than the inbox
 * retention, and events from a skewed clock.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { z } from 'zod'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import type { Upcasters } from '../../../src/core/model/versions.ts'
import { voidSchema } from '../../../src/core/model/schema.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { formatTimestamp } from '../../../src/core/base/world/timestamp.ts'
import type { WireResponse } from '../../../src/core/base/world/network.ts'
import { purgeInboxRange } from '../../../src/core/transaction/inbox-retention.ts'
import { EVENT_MEDIA_TYPE, writeEnvelope } from '../../../src/core/events/envelope/envelope.ts'
import type { Message } from '../../../src/core/events/envelope/message.ts'
import { engines } from '../../support/databases.ts'
import {
  clear,
  eventDatabase,
  incomingRequest,
  manualWorld,
  orders,
  createTestContext,
} from '../../support/event-world.ts'
import { receive } from '../../support/service-server.ts'

const DAY_MS = 86_400_000

/** The payload is `{ n }` in version 3, `{ count }` in version 2, and `{ amount }` in version 1. */
const upgraded = contract('orders', {
  placed: event({
    payload: orders.placed.payload,
    version: 3,
    upcast: {
      1: (old) => ({ count: Reflect.get(Object(old), 'amount') }),
      2: (old) => ({ key: 'k', n: Reflect.get(Object(old), 'count') }),
    },
  }),
})

const throwingUpcaster = (): never => {
  throw new TypeError('no such field: secret')
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const world = manualWorld()
  const nowMs = world.clock.wallMs()

  const consumer = (producer: Pick<typeof upgraded, '~contract' | 'placed'> = upgraded) => {
    const db = sql({ migrations: new URL('file:///nowhere/') })
    const inventory = service(contract('inventory', {}), db, {
      handlers: {},
      subscriptions: [
        subscribe(producer.placed, async ({ tx, event: step }) => {
          await tx.query('insert into seen (key, n) values ($1, $2)', [step.key, step.n])
        }),
      ],
    })
    const shop = system('shop', { services: [service(producer, db, { handlers: {} }), inventory] })
    return createTestContext({ system: shop, service: inventory }, { world, database })
  }

  const post = (
    serviceContext: ReturnType<typeof consumer>,
    overrides: Partial<Message>,
  ): Promise<WireResponse> => {
    const message: Message = {
      id: '019a0000-0000-7000-8000-000000000001',
      edge: 'orders>inventory',
      event: 'orders.placed',
      key: 'k',
      payload: { key: 'k', n: 1 },
      time: formatTimestamp(nowMs),
      traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
      attempt: 1,
      ...overrides,
    }
    return receive(
      serviceContext,
      incomingRequest(writeEnvelope(message, 'orders'), { 'content-type': EVENT_MEDIA_TYPE }),
    )
  }

  const seen = async (): Promise<number[]> => {
    const { rows } = await database.query<{ n: number }>('select n from seen')
    return rows.map((row) => row.n)
  }

  describe(`versions and age on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('handlers-get-their-own-version: an older version is upcast one version at a time', async () => {
      const response = await post(consumer(), { version: 1, payload: { amount: 42 } })

      assert.deepEqual([response.status, await seen()], [204, [42]])
    })

    test('an event without a version is treated as version 1', async () => {
      await post(consumer(), { payload: { amount: 7 } })

      assert.deepEqual(await seen(), [7])
    })

    test('newer-versions-never-dead-letter: a newer version is rejected with a retryable error', async () => {
      const reported: string[] = []
      const onTelemetry = ({ type }: { type: string }): void => void reported.push(type)
      const response = await post({ ...consumer(), onTelemetry }, { version: 4 })

      assert.ok(!reported.includes('error'), 'a deploy logs no error')
      assert.deepEqual(codeOf(response), [503, 'HF_EVENT_VERSION_UNSUPPORTED'])
      assert.deepEqual(await seen(), [])
    })

    test('an older version without an upcaster is rejected with HF_EVENT_INVALID', async () => {
      const serviceContext = consumer(
        contract('orders', {
          placed: event({
            payload: orders.placed.payload,
            version: 3,
            upcast: { 2: (old) => old },
          }),
        }),
      )

      const response = await post(serviceContext, { version: 1 })

      assert.deepEqual(codeOf(response), [400, 'HF_EVENT_INVALID'])
    })

    test('expired-messages-never-run: an event older than the inbox retention is rejected without running the handler', async () => {
      const response = await post(consumer(), {
        version: 3,
        time: formatTimestamp(nowMs - 8 * DAY_MS),
      })

      assert.deepEqual(codeOf(response), [410, 'HF_EVENT_EXPIRED'])
      assert.deepEqual(await seen(), [])
    })

    test('expired-messages-never-run: the age of an event that is known to have had no effect counts from ageFrom', async () => {
      const response = await post(consumer(), {
        version: 3,
        time: formatTimestamp(nowMs - 30 * DAY_MS),
        ageFrom: formatTimestamp(nowMs - DAY_MS),
      })

      assert.equal(response.status, 204)
    })

    test('an upcaster that throws is not reported as a handler failure', async () => {
      const serviceContext = consumer(
        contract('orders', {
          placed: event({
            payload: orders.placed.payload,
            version: 2,
            upcast: { 1: throwingUpcaster },
          }),
        }),
      )

      const response = await post(serviceContext, { version: 1 })

      assert.deepEqual(codeOf(response), [400, 'HF_EVENT_INVALID'])
      assert.doesNotMatch(new TextDecoder().decode(response.body), /secret/)
    })

    test('expired-messages-never-run: events expire earlier than inbox rows are purged, by more than the allowed clock skew', async () => {
      const young = await post(consumer(), {
        version: 3,
        time: formatTimestamp(nowMs - 6.9 * DAY_MS),
      })
      const old = await post(consumer(), {
        id: 'another',
        version: 3,
        time: formatTimestamp(nowMs - 7 * DAY_MS + 100_000),
      })

      assert.deepEqual([young.status, old.status], [204, 410])
    })

    test('retention-follows-the-kind: the inbox purges events after seven days, and idempotency keys after their retention', async () => {
      await post(consumer(), { version: 3 })
      await database.query(
        `insert into hf.inbox (id, kind, response, created_at)
         select hf.inbox_id(scope, id), hf.inbox_kind(regexp_replace(scope, ':(web|orders>inventory)$', '')),
           scope || ' ' || id, created_at from (values
           ('event:orders>inventory', 'old', clock_timestamp() - interval '7 days 1 minute'),
           ('event:orders>inventory', 'young', clock_timestamp() - interval '6 days 23 hours'),
           ('call:orders.place', 'old', clock_timestamp() - interval '8 days'),
           ('call:orders.place', 'young', clock_timestamp() - interval '6 days'),
           ('call:orders.placeAll', 'old', clock_timestamp() - interval '8 days'),
           ('call:orders.pay:web', 'old', clock_timestamp() - interval '365 days'),
           ('call:orders.pay:web', 'older', clock_timestamp() - interval '367 days'),
           ('once', 'old', clock_timestamp() - interval '365 days'),
           ('call:orders.pay:generated', 'old', clock_timestamp() - interval '365 days'),
           ('call:orders.pay:generated', 'older', clock_timestamp() - interval '367 days'),
           ('call:orders.pay:transient', 'young', clock_timestamp() - interval '23 hours'),
           ('call:orders.pay:transient', 'old', clock_timestamp() - interval '25 hours'),
           ('call:orders.unknown', 'older', clock_timestamp() - interval '2 years'),
           ('once', 'older', clock_timestamp() - interval '367 days')) as given(scope, id, created_at)`,
      )
      const input = z.object({ id: z.string() })
      const retaining = contract('orders', {
        place: command({ input, idempotencyKey: ({ id }) => id, retention: '7d' }),
        placeAll: command({ input, idempotencyKey: ({ id }) => id }),
        pay: command({ input, idempotencyKey: 'from-caller' }),
      })

      const count = await purgeInboxRange(database, retaining, 0)

      const { rows } = await database.query(
        `select response collate "C" as row from hf.inbox where response is not null order by 1`,
      )
      assert.equal(count, 6)
      assert.deepEqual(
        rows.map(({ row }) => row),
        [
          'call:orders.pay:generated old',
          'call:orders.pay:transient young',
          'call:orders.pay:web old',
          'call:orders.place young',
          'call:orders.placeAll old',
          'call:orders.unknown older',
          'event:orders>inventory young',
          'once old',
        ],
      )
    })

    test('an event from a clock that is one hour ahead is rejected with a retryable HF_CLOCK_SKEW', async () => {
      const hlc = (nowMs + 3_600_000).toString(16).padStart(12, '0').concat('0000')
      const serviceContext = consumer()

      const response = await post(serviceContext, { version: 3, hlc })

      assert.deepEqual(codeOf(response), [503, 'HF_CLOCK_SKEW'])
      assert.ok(
        serviceContext.telemetry.some(
          (each) => each.type === 'error' && each.code === 'HF_CLOCK_SKEW',
        ),
      )
    })
  })
}

const declare = (version: number, upcast: Upcasters) =>
  event({ payload: voidSchema, version, upcast })

const isInvalid = (error: unknown): boolean => isHoldfastError(error, 'HF_DECLARATION_INVALID')

test('an invalid version or upcaster chain throws when the event is declared', () => {
  assert.throws(() => declare(0, {}), isInvalid)
  assert.throws(() => declare(3, { 1: (old) => old }), isInvalid)
  assert.throws(() => declare(2, { 2: (old) => old }), isInvalid)
  assert.equal(declare(3, { 2: (old) => old }).version, 3)
})

function codeOf({ status, body }: WireResponse): [number, unknown] {
  const problem: unknown = JSON.parse(new TextDecoder().decode(body))
  return [status, Reflect.get(Object(problem), 'code')]
}
