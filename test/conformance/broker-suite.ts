/**
 * What every broker keeps, whatever carries the messages and whoever acknowledges them: the suite of
 * the ports `Broker` and `Queues`.
 *
 * Each test is a whole edge: an outbox, a relay, the broker, an inbox, two databases.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { redrive } from '../../packages/holdfast/src/messaging/index.ts'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { SubscriptionOptions } from '../../packages/holdfast/src/model/subscription.ts'
import {
  byKey,
  type TestBroker,
  EDGE,
  createMessage,
  Rig,
  type RigOptions,
  waitUntil,
} from '../support/broker-rig.ts'

/** One broker, for a subscriber who wants one thing of it. */
export interface Candidate {
  readonly name: string
  readonly wants: SubscriptionOptions
  /** A broker between the two services of the rig, empty. */
  readonly carrierOf: (rig: Rig) => TestBroker
}

const KEYS = ['a', 'b', 'c']

/** Numbers 1 to `many` under each of three keys. */
function stepsOf(many: number): { readonly key: string; readonly n: number }[] {
  return Array.from({ length: many }, (_, at) => KEYS.map((key) => ({ key, n: at + 1 }))).flat()
}

const upTo = (many: number): number[] => Array.from({ length: many }, (_, at) => at + 1)

/** The locks that somebody waits for in this database. */
const WAITING = `select 1 from pg_locks join pg_database on pg_database.oid = database
  where not granted and datname = current_database()`

/** Runs the suite. */
export function brokerSuite({ name, wants, carrierOf }: Candidate): void {
  const within = async (
    more: Pick<RigOptions, 'consume'>,
    work: (rig: Rig) => Promise<void>,
  ): Promise<void> => {
    const rig = await Rig.start(carrierOf, { ...more, ...wants })
    try {
      await work(rig)
    } finally {
      await rig.stop()
    }
  }

  describe(`a broker: ${name}`, () => {
    test('every event has its effect once, per key in order, and leaves the outbox', async () => {
      await within({}, async (rig) => {
        await rig.emit('placed', stepsOf(40))

        await waitUntil('all are seen', async () => (await rig.seen()).length >= 120)
        await waitUntil('the outbox is empty', async () => (await rig.outboxRows()).length === 0)
        await waitUntil('the broker keeps none', async () => (await rig.testBroker.countStored()) === 0)
        assert.deepEqual(byKey(await rig.seen()), { a: upTo(40), b: upTo(40), c: upTo(40) })
      })
    })

    test('R1: somebody keeps the message until its effect is committed', async () => {
      await within({}, async (rig) => {
        const { database } = rig.inventory
        const [locked, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
        const holding = database.transaction({ timeoutMs: 9_999 }, async (tx) => {
          await tx.query('lock table seen')
          locked.resolve()
          await gate.promise
        })
        await locked.promise
        try {
          await rig.emit('placed', [{ key: 'a', n: 1 }])
          await waitUntil(
            'the handler waits',
            async () => (await database.query(WAITING)).rows.length > 0,
          )

          assert.ok((await rig.outboxRows()).length + (await rig.testBroker.countStored()) >= 1)
        } finally {
          gate.resolve()
          await holding
        }

        await waitUntil('it is seen', async () => (await rig.seen()).length === 1)
      })
    })

    test('a message that is delivered again is swallowed', async () => {
      await within({}, async (rig) => {
        const broker = rig.testBroker.createBroker(rig.orders)
        await broker.receiver?.start(() => assert.fail('orders hears nothing'))

        await broker.deliver('inventory', createMessage(1, 'a'), 5_000)
        await broker.deliver('inventory', { ...createMessage(1, 'a'), attempt: 2 }, 5_000)
        await broker.deliverAll?.('inventory', [createMessage(1, 'a'), createMessage(2, 'a')], 5_000)
        await broker.deliver('inventory', createMessage(3, 'a'), 5_000)

        await waitUntil('the last is seen', async () => (await rig.seen()).length >= 3)
        assert.deepEqual(byKey(await rig.seen()), { a: [1, 2, 3] })
        await broker.receiver?.close()
      })
    })

    // Where its word counts, it keeps what nobody has consumed yet, and that can be counted.
    if (wants.ack === 'broker')
      test('what is sent to it twice is kept once, if it promises that', async () => {
        await within({}, async (rig) => {
          await rig.stopConsumer()
          const sender = rig.testBroker.createBroker(rig.orders)
          await sender.receiver?.start(() => assert.fail('orders hears nothing'))

          await sender.deliver('inventory', createMessage(1, 'a'), 5_000)
          await sender.deliver('inventory', createMessage(1, 'a'), 5_000)

          const kept = await rig.testBroker.countStored()
          await sender.receiver?.close()

          assert.equal(kept, sender.guarantees.dedupeMs > 0 ? 1 : 2)
        })
      })

    test('a handler that fails leaves nothing behind, and gets the event again', async () => {
      let failures = 3
      const consume = (): void => {
        if ((failures -= 1) >= 0) throw new Error('not yet')
      }
      await within({ consume }, async (rig) => {
        await rig.emit('placed', stepsOf(2))

        await waitUntil('all are seen', async () => {
          await rig.retryNow()
          return (await rig.seen()).length >= 6
        })
        assert.deepEqual(byKey(await rig.seen()), { a: [1, 2], b: [1, 2], c: [1, 2] })
      })
    })

    test('poison holds up its key and no other, dies, and is redriven in its order', async () => {
      let isPoison = true
      const consume = ({ key, n }: { key: string; n: number }): void => {
        if (isPoison && key === 'b' && n === 2) throw new Error('poison')
      }
      await within({ consume }, async (rig) => {
        await rig.emit('placed', stepsOf(3))
        await waitUntil('it died', async () => {
          await rig.retryNow(11)
          return (await rig.deadLetters()).length === 1
        })
        await waitUntil('the others are seen', async () => (await rig.seen()).length >= 7)
        assert.deepEqual(byKey(await rig.seen()), { a: upTo(3), b: [1], c: upTo(3) })

        isPoison = false
        const [dead] = await rig.deadLetters()
        assert.ok(dead)
        await redrive(dead.database, { id: dead.id }, { by: 'test', reason: 'repaired' })

        await waitUntil('all are seen', async () => (await rig.seen()).length >= 9)
        assert.deepEqual(byKey(await rig.seen())['b'], upTo(3))
      })
    })

    test('a message over the limit is refused by name, and what follows it passes', async () => {
      await within({}, async (rig) => {
        const sender = rig.testBroker.createBroker(rig.orders)
        await sender.receiver?.start(() => assert.fail('orders hears nothing'))
        const huge = {
          ...createMessage(1, 'a'),
          payload: { key: 'a', n: 1, filler: 'x'.repeat(1_100_000) },
        }

        await assert.rejects(
          sender.deliver('inventory', huge, 5_000),
          (error) => isHoldfastError(error, 'HF_BODY_TOO_LARGE') && error.effect === 'none',
        )
        await sender.deliver('inventory', createMessage(2, 'a'), 5_000)

        await waitUntil('the next is seen', async () => (await rig.count()) === 1)
        await sender.receiver?.close()
      })
    })

    test('a broker that fails in the middle of a batch loses and doubles nothing', async () => {
      await within({}, async (rig) => {
        await rig.emit('placed', stepsOf(100))
        const interrupted = rig.testBroker.interrupt()
        await rig.emit('placed', stepsOf(200).slice(300))
        await interrupted

        await waitUntil('all are seen', async () => (await rig.seen()).length >= 600)
        assert.deepEqual(byKey(await rig.seen()), { a: upTo(200), b: upTo(200), c: upTo(200) })
        assert.deepEqual(await rig.deadLetters(), [])
      })
    })

    test('what a consumer who is away cannot take waits, bounded, and nothing dies', async () => {
      await within({}, async (rig) => {
        await rig.stopConsumer()
        const isRefused = (): boolean =>
          rig.orders.telemetry.some((each) => each.type === 'event.delivery_failed' && each.edge === EDGE)
        let many = 0
        await waitUntil('the broker takes no more', async () => {
          many += 1
          await rig.emit(
            'placed',
            KEYS.map((key) => ({ key, n: many })),
          )
          return isRefused()
        })
        assert.ok((await rig.testBroker.countStored()) <= KEPT_MAX)
        assert.ok((await rig.outboxRows()).length > 0)

        await rig.startConsumer()

        await waitUntil('all are seen', async () => (await rig.seen()).length >= 3 * many)
        assert.deepEqual(byKey(await rig.seen()), { a: upTo(many), b: upTo(many), c: upTo(many) })
        assert.deepEqual(await rig.deadLetters(), [])
      })
    })
  })
}

/** Messages that a candidate's broker may keep. */
export const KEPT_MAX = 8
