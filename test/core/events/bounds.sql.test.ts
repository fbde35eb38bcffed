/**
 * Tests events that are too large, come from a clock that is ahead, or meet a full disk. Each is
 * rejected with a specific error or retried, and none is lost.
 *
 * Both ends share one database and use the real relay, HTTP push and `receive` over a fake network.
 * The tests skip retry delays by making the events due instead of sleeping.
 */
import assert from 'node:assert/strict'
import { after, afterEach, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { listDeadLetters } from '../../../src/core/events/dead-letters.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { engines } from '../../support/databases.ts'
import { numberedSteps, Relays } from '../../support/event-relays.ts'
import {
  clear,
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  type ManualWorld,
  manualWorld,
  createTestContext,
  until,
  outboxSize,
} from '../../support/event-world.ts'
import { receive } from '../../support/service-server.ts'

const HOUR_MS = 3_600_000

const MAX_ATTEMPTS = 3

/** The number of failed deliveries before the cause is removed. */
const REJECTIONS = MAX_ATTEMPTS + 2

/** Builds a step whose note has `letters` characters. */
const stepWithNote = (length: number) => ({ key: 'é', n: 1, note: 'x'.repeat(length) })

/** Builds a step with `levels` nested objects. */
const step = (n: number, levels: number) => ({ key: 'k', n, meta: nest(levels) })
const nest = (levels: number): unknown =>
  Array.from({ length: levels }).reduce<unknown>((inner) => ({ inner }), 1)

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const relays = new Relays(database)

  /**
   * Starts a relay that pushes from `orders` to `inventory`. A test can replace the consumer's
   * world and database.
   */
  const startEdge = (consumer: { world?: ManualWorld; database?: Database } = {}) => {
    const { system, orders, inventory } = eventSystem()
    const target = createTestContext(
      { system, service: inventory },
      { world: consumer.world ?? manualWorld(), database: consumer.database ?? database },
    )
    const world = manualWorld({
      send: async (origin, { headers, body }) =>
        origin === 'http://inventory'
          ? receive(target, incomingRequest(body ?? '', headers))
          : { status: 204, headers: {}, body: new Uint8Array() },
    })
    const broker = httpPush(createTestContext({ system, service: orders }, { world, database }))
    const { serviceContext } = relays.start(broker, world, database, {
      retry: { maxAttempts: MAX_ATTEMPTS },
    })
    return { serviceContext, target, world }
  }

  /** Returns the numbers of the consumed steps, in order. */
  const seen = async (): Promise<unknown[]> => {
    const { rows } = await database.query<{ n: number }>('select n from seen order by place')
    return rows.map(({ n }) => n)
  }

  /** Retries deliveries without backoff until `isDone` returns true. */
  const retryUntil = async (
    { world, serviceContext }: ReturnType<typeof startEdge>,
    isDone: () => boolean | Promise<boolean>,
  ): Promise<void> => {
    await until(world, async () => {
      // Pauses and polls take seconds, and each step of `until` costs several statements.
      world.advance(100)
      await relays.makeDue()
      serviceContext.wake()
      return isDone()
    })
  }

  /** Counts the failed deliveries. */
  const countFailures = ({ serviceContext: { telemetry } }: ReturnType<typeof startEdge>): number =>
    telemetry.filter((each) => each.type === 'event.delivery_failed').length

  describe(`bounds on ${engine.name}`, () => {
    beforeEach(() => clear(database))
    afterEach(() => relays.stop())

    test('a payload of 1,000,000 bytes is delivered, and a larger one is rejected at emit', async () => {
      const { serviceContext, world } = startEdge()
      const availableBytes =
        1_000_000 - new TextEncoder().encode(JSON.stringify(stepWithNote(0))).length

      await assert.rejects(
        emitSteps(serviceContext, 'placed', [{ key: 'é', n: 0 }, stepWithNote(availableBytes + 1)]),
        (error) =>
          isHoldfastError(error, 'HF_EVENT_INVALID') &&
          /orders\.placed has 1000001 bytes, the limit is 1000000/.test(error.detail),
      )
      assert.equal(await outboxSize(database), 0, 'the transaction stores no events')
      await emitSteps(serviceContext, 'noted', [stepWithNote(availableBytes)])
      await until(world, async () => (await seen()).length > 0)

      assert.deepEqual(await seen(), [1])
      assert.deepEqual(await listDeadLetters(database), [])
    })

    test('a key that is too long for the consumer is rejected at emit', async () => {
      const { serviceContext, world } = startEdge()
      const key = 'k'.repeat(1_024)

      await assert.rejects(
        emitSteps(serviceContext, 'placed', [{ key: `${key}k`, n: 1 }]),
        /has 1025 characters, the limit is 1024/,
      )
      await emitSteps(serviceContext, 'placed', [{ key, n: 1 }])
      await until(world, async () => (await seen()).length > 0)

      assert.deepEqual(await seen(), [1])
    })

    test('an event can nest as deeply as an input, alone or in a batch, and a deeper one is rejected at emit', async () => {
      const edge = startEdge()
      const { serviceContext, world } = edge

      await assert.rejects(
        emitSteps(serviceContext, 'placed', [step(9, 64)]),
        /nests more than 64 levels/,
      )
      await emitSteps(serviceContext, 'placed', [step(1, 63), step(2, 63)])
      await until(world, async () => (await seen()).length === 2)
      await emitSteps(serviceContext, 'placed', [step(3, 63)])
      await until(world, async () => (await seen()).length === 3)

      assert.deepEqual(await seen(), [1, 2, 3])
      assert.equal(countFailures(edge), 0)
    })

    test('an event from a clock that is one hour ahead is rejected and retried, and is consumed an hour later', async () => {
      const behind = manualWorld()
      const { clock } = behind
      let aheadMs = HOUR_MS
      const late = { ...clock, wallMs: () => clock.wallMs() - aheadMs }
      const edge = startEdge({ world: { ...behind, clock: late } })

      await emitSteps(edge.serviceContext, 'placed', numberedSteps('k', 3))
      await retryUntil(edge, () => countFailures(edge) >= REJECTIONS)
      const { rows } = await database.query<{ attempts: number; error: string }>(
        `select failures as attempts, error from hf.waiting_event where error is not null`,
      )
      aheadMs = 0
      await retryUntil(edge, async () => (await seen()).length === 3)

      assert.match(String(rows[0]?.error), /^HF_CLOCK_SKEW/)
      assert.equal(rows[0]?.attempts, 0)
      assert.deepEqual(await seen(), [1, 2, 3])
      assert.deepEqual(await listDeadLetters(database), [])
    })

    test('an event that fails validation is dead-lettered after its attempts, and does not block other keys', async () => {
      const { system, orders: service } = eventSystem()
      await emitSteps(
        createTestContext({ system, service }, { world: manualWorld(), database }),
        'placed',
        [
          { key: 'bad', n: 1 },
          { key: 'good', n: 2 },
        ],
      )
      await database.query(`update hf.outbox set payload = '{"order":null}' where key = 'bad'`)
      await database.query(`delete from hf.outbox where edge <> 'orders>inventory'`)

      const edge = startEdge()
      await retryUntil(edge, async () => (await listDeadLetters(database)).length === 1)
      const [dead] = await listDeadLetters(database)

      assert.deepEqual(await seen(), [2])
      assert.equal(dead?.attempts, MAX_ATTEMPTS)
      assert.equal(dead?.lastError, 'HF_EVENT_INVALID: orders.placed: n: not an order')
      assert.ok(countFailures(edge) >= MAX_ATTEMPTS)
    })

    test('a full disk at the consumer loses no event and creates no dead letter', async () => {
      let isFull = true
      const full: Database = {
        ...database,
        transaction: (options, work) =>
          isFull
            ? database
                .transaction(options, (tx) =>
                  tx.query(`do $$ begin raise exception using errcode = '53100'; end $$`),
                )
                .then(() => assert.fail('the write should fail on a full disk'))
            : database.transaction(options, work),
      }
      const edge = startEdge({ database: full })

      await emitSteps(edge.serviceContext, 'placed', numberedSteps('k', 5))
      await retryUntil(edge, () => countFailures(edge) >= REJECTIONS)
      const dead = await listDeadLetters(database)
      isFull = false
      await retryUntil(edge, async () => (await seen()).length === 5)

      assert.deepEqual(dead, [])
      assert.deepEqual(await seen(), [1, 2, 3, 4, 5])
      assert.ok(
        edge.serviceContext.telemetry.some(
          (each) => each.type === 'event.delivery_failed' && each.error.startsWith('HF_DB_FULL'),
        ),
      )
    })
  })
}
