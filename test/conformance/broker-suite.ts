/**
 * Conformance suite for the `Broker` and `Queues` interfaces. Every broker must pass it.
 *
 * Each test runs a complete event edge: an outbox, a relay, the broker, an inbox and two databases.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { redrive } from '../../src/core/events/dead-letters.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { SubscriptionOptions } from '../../src/core/model/subscription.ts'
import {
  byKey,
  countPending,
  type TestBroker,
  EDGE,
  createMessage,
  Rig,
  type RigOptions,
} from '../support/broker-rig.ts'
import { eventually } from '../support/eventually.ts'
import { byLevel } from '../support/level.ts'

/** A broker to test, with the subscription options to test it with. */
export interface BrokerUnderTest {
  readonly name: string
  readonly subscriptionOptions?: SubscriptionOptions
  /** False if the consumer itself acknowledges a message. @defaultValue true */
  readonly storesMessages?: boolean
  /** False if only its retention limits what the broker stores. @defaultValue true */
  readonly hasSizeLimit?: boolean
  /** Creates an empty broker between the two test services. */
  readonly createBroker: (rig: Rig) => TestBroker
}

const TIMEOUT_MS = 120_000

const KEYS = ['a', 'b', 'c']

/** The events of each key in a burst. Even the smaller burst is several times what a broker may store. */
const STEPS = byLevel({ push: 15, full: 100 })

/** Returns the numbers 1 to `count` for each of the three keys. */
function buildSteps(count: number): { readonly key: string; readonly n: number }[] {
  return Array.from({ length: count }, (_, index) =>
    KEYS.map((key) => ({ key, n: index + 1 })),
  ).flat()
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)

/** Selects the lock requests that are waiting in this database. */
const WAITING_LOCKS_SQL = `select 1 from pg_locks join pg_database on pg_database.oid = database
  where not granted and datname = current_database()`

/** Registers the suite's tests for one broker. */
export function defineBrokerSuite({
  name,
  subscriptionOptions,
  storesMessages = true,
  hasSizeLimit = true,
  createBroker,
}: BrokerUnderTest): void {
  const withFixture = async (
    overrides: RigOptions,
    work: (rig: Rig) => Promise<void>,
  ): Promise<void> => {
    const rig = await Rig.start(createBroker, { ...overrides, ...subscriptionOptions })
    try {
      await work(rig)
    } finally {
      await rig.stop()
    }
  }

  describe(`broker conformance: ${name}`, () => {
    test('every event takes effect once, in order per key, and is removed from the outbox', async () => {
      await withFixture({}, async (rig) => {
        await rig.emit('placed', buildSteps(STEPS))

        await eventually(async () => (await rig.count()) >= 3 * STEPS, 'all events are consumed')
        await eventually(async () => (await rig.countUnsent()) === 0, 'the outbox is empty')
        await eventually(
          async () => (await rig.testBroker.countStored()) === 0,
          'the broker is empty',
        )
        assert.deepEqual(byKey(await rig.seen()), {
          a: upTo(STEPS),
          b: upTo(STEPS),
          c: upTo(STEPS),
        })
      })
    })

    test('delivery-resolves-after-commit: the outbox, the broker or the work queue retains a message until its effect is committed', async () => {
      await withFixture({}, async (rig) => {
        const { database } = rig.inventory
        const [locked, release] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
        const lockHolder = database.transaction({ timeoutMs: TIMEOUT_MS }, async (tx) => {
          await tx.query('lock table seen')
          locked.resolve()
          await release.promise
        })
        await locked.promise
        try {
          await rig.emit('placed', [{ key: 'a', n: 1 }])
          await eventually(
            async () => (await database.query(WAITING_LOCKS_SQL)).rows.length > 0,
            'the handler is blocked on the lock',
          )

          // An event moves in this order, so it cannot pass between two of the counts.
          const unread = (await rig.countUnsent()) + (await rig.testBroker.countStored())
          assert.ok(unread + (await countPending(database)) >= 1)
        } finally {
          release.resolve()
          await lockHolder
        }

        await eventually(async () => (await rig.seen()).length === 1, 'the event is consumed')
      })
    })

    test('a redelivered message is deduplicated', async () => {
      await withFixture({}, async (rig) => {
        const broker = rig.testBroker.createBroker(rig.orders)
        await broker.receiver?.start(() => assert.fail('orders must not receive events'))

        await broker.deliver('inventory', createMessage(1, 'a'), TIMEOUT_MS)
        await broker.deliver('inventory', { ...createMessage(1, 'a'), attempt: 2 }, TIMEOUT_MS)
        await broker.deliverAll?.(
          'inventory',
          [createMessage(1, 'a'), createMessage(2, 'a')],
          TIMEOUT_MS,
        )
        await broker.deliver('inventory', createMessage(3, 'a'), TIMEOUT_MS)

        await eventually(async () => (await rig.seen()).length >= 3, 'the last event is consumed')
        assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
        await broker.receiver?.close()
      })
    })

    if (storesMessages)
      test('a message that is sent twice is stored once if the broker guarantees deduplication', async () => {
        await withFixture({}, async (rig) => {
          await rig.stopConsumer()
          const sender = rig.testBroker.createBroker(rig.orders)
          await sender.receiver?.start(() => assert.fail('orders must not receive events'))

          await sender.deliver('inventory', createMessage(1, 'a'), TIMEOUT_MS)
          await sender.deliver('inventory', createMessage(1, 'a'), TIMEOUT_MS)

          const kept = await rig.testBroker.countStored()
          await sender.receiver?.close()

          assert.equal(kept, sender.guarantees.dedupeMs > 0 ? 1 : 2)
        })
      })

    test('a failed handler is rolled back and receives the event again', async () => {
      let failures = 3
      const consume = (): void => {
        if ((failures -= 1) >= 0) throw new Error('temporary failure')
      }
      await withFixture({ consume }, async (rig) => {
        await rig.emit('placed', buildSteps(2))

        await eventually(async () => {
          await rig.retryNow()
          return (await rig.seen()).length >= 6
        }, 'all events are consumed')
        assert.deepEqual(byKey(await rig.seen()), { a: [1, 2], b: [1, 2], c: [1, 2] })
      })
    })

    test('a poison message blocks only its own key, is dead-lettered, and is redriven in order', async () => {
      let isPoison = true
      const consume = ({ key, n }: { key: string; n: number }): void => {
        if (isPoison && key === 'b' && n === 2) throw new Error('poison')
      }
      await withFixture({ consume, retry: ['10ms'] }, async (rig) => {
        await rig.emit('placed', buildSteps(3))
        await eventually(
          async () => (await rig.deadLetters()).length === 1,
          'the message is dead-lettered',
        )
        await eventually(
          async () => (await rig.seen()).length >= 7,
          'the other events are consumed',
        )
        assert.deepEqual(byKey(await rig.seen()), { a: upTo(3), b: [1], c: upTo(3) })

        isPoison = false
        const [dead] = await rig.deadLetters()
        assert.ok(dead)
        await redrive(dead.database, { id: dead.id }, { by: 'test', reason: 'repaired' })

        await eventually(async () => (await rig.seen()).length >= 9, 'all events are consumed')
        assert.deepEqual(byKey(await rig.seen())['b'], upTo(3))
      })
    })

    test('an oversized message fails with HF_BODY_TOO_LARGE, and the next message is delivered', async () => {
      await withFixture({}, async (rig) => {
        const sender = rig.testBroker.createBroker(rig.orders)
        await sender.receiver?.start(() => assert.fail('orders must not receive events'))
        const huge = {
          ...createMessage(1, 'a'),
          payload: { key: 'a', n: 1, filler: 'x'.repeat(1_100_000) },
        }

        await assert.rejects(
          sender.deliver('inventory', huge, TIMEOUT_MS),
          (error) => isHoldfastError(error, 'HF_BODY_TOO_LARGE') && error.effect === 'none',
        )
        await sender.deliver('inventory', createMessage(2, 'a'), TIMEOUT_MS)

        await eventually(async () => (await rig.count()) === 1, 'the next event is consumed')
        await sender.receiver?.close()
      })
    })

    test('a broker failure in the middle of a batch neither loses nor duplicates events', async () => {
      await withFixture({}, async (rig) => {
        await rig.emit('placed', buildSteps(STEPS))
        const interrupted = rig.testBroker.interrupt()
        await rig.emit('placed', buildSteps(2 * STEPS).slice(3 * STEPS))
        await interrupted

        await eventually(async () => (await rig.count()) >= 6 * STEPS, 'all events are consumed')
        assert.deepEqual(byKey(await rig.seen()), {
          a: upTo(2 * STEPS),
          b: upTo(2 * STEPS),
          c: upTo(2 * STEPS),
        })
        assert.deepEqual(await rig.deadLetters(), [])
      })
    })

    test('while the consumer is down, the broker stays within its limit and no event is dead-lettered', async () => {
      await withFixture({}, async (rig) => {
        await rig.stopConsumer()
        const isRejected = (): boolean =>
          rig.orders.telemetry.some(
            (each) => each.type === 'event.delivery_failed' && each.edge === EDGE,
          )
        let count = 0
        await eventually(async () => {
          count += 1
          await rig.emit(
            'placed',
            KEYS.map((key) => ({ key, n: count })),
          )
          return hasSizeLimit ? isRejected() : count > STORED_MESSAGES_MAX
        }, 'the broker rejects new messages')
        if (hasSizeLimit) {
          assert.ok((await rig.testBroker.countStored()) <= STORED_MESSAGES_MAX)
          assert.ok((await rig.countUnsent()) > 0)
        } else
          await eventually(
            async () => (await rig.testBroker.countStored()) > 0,
            'the broker stores events',
          )

        await rig.startConsumer()

        await eventually(async () => (await rig.count()) >= 3 * count, 'all events are consumed')
        assert.deepEqual(byKey(await rig.seen()), {
          a: upTo(count),
          b: upTo(count),
          c: upTo(count),
        })
        assert.deepEqual(await rig.deadLetters(), [])
      })
    })
  })
}

/** The maximum number of messages that a broker under test may store. */
export const STORED_MESSAGES_MAX = 8
