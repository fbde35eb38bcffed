/**
 * Tests the queue-based broker on a manual clock. A faulty broker loses events, unless their edge
 * bypasses it with `transport: 'http'`.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { createQueuedBroker } from '../../../src/extensions/brokers/queued-broker.ts'
import type { PulledQueues } from '../../../src/extensions/brokers/queues.ts'
import { listDeadLetters, skip } from '../../../src/core/events/dead-letters.ts'
import type { ServiceContext } from '../../../src/services/context/service-context.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { WireHandler } from '../../../src/core/base/world/network.ts'
import type { SubscriptionOptions } from '../../../src/core/model/subscription.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { pglite } from '../../support/databases.ts'
import {
  clear,
  type Consume,
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  type ManualWorld,
  createTestContext,
  type Step,
  until,
} from '../../support/event-world.ts'
import { countPending, createMessage, EDGE, retryNow } from '../../support/broker-rig.ts'
import { type MessageOutcome, MemoryBroker } from '../../support/memory-queues.ts'
import { createServiceRelay, createServiceServer } from '../../support/service-server.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e']

const emitter = await eventDatabase(await pglite.fresh())
const consumer = await eventDatabase(await pglite.fresh())
after(() => Promise.all([emitter.close(), consumer.close()]))

interface Fixture {
  readonly world: ManualWorld
  readonly broker: MemoryBroker
  readonly emit: (steps: readonly Step[]) => Promise<void>
  readonly telemetry: ReturnType<typeof createTestContext>['telemetry']
}

/**
 * Runs an emitter and a consumer over a broker that treats acknowledged messages as `outcomeOf`
 * decides.
 */
async function withBroker(
  {
    outcomeOf,
    consume,
    aheadMs = 0,
    redeliveries = 0,
    ...subscription
  }: SubscriptionOptions & {
    readonly outcomeOf?: (ordinal: number) => MessageOutcome
    readonly consume?: Consume
    /** How far the emitter's clock is ahead, in milliseconds. */
    readonly aheadMs?: number
    /** The number of earlier redeliveries to add to each message. */
    readonly redeliveries?: number
  },
  work: (all: Fixture) => Promise<void>,
): Promise<void> {
  for (const database of [emitter, consumer]) await clear(database)
  const world: ManualWorld = manualWorld({
    float: 0.5,
    send: async (_, { body, headers }) => inboxes[1](incomingRequest(body ?? '', headers)),
  })
  const broker = new MemoryBroker(world, outcomeOf)
  const { system, orders, inventory } = eventSystem(consume, subscription)
  const { clock } = world
  const ahead = { ...world, clock: { ...clock, wallMs: () => clock.wallMs() + aheadMs } }
  const contexts = [
    createTestContext({ system, service: orders }, { world: ahead, database: emitter }),
    createTestContext({ system, service: inventory }, { world, database: consumer }),
  ] as const
  const inboxes = [
    createServiceServer(contexts[0]).handle,
    createServiceServer(contexts[1]).handle,
  ] as const
  const stops = await Promise.all(
    ([0, 1] as const).map((index) => {
      const queues = broker.queues()
      const take: PulledQueues['take'] = async (...all) => {
        const taken = await queues.take(...all)
        return taken && { ...taken, redeliveries: taken.redeliveries + redeliveries }
      }
      return startService(contexts[index], { ...queues, take }, inboxes[index])
    }),
  )
  try {
    const emit: Fixture['emit'] = async (steps) => emitSteps(contexts[0], 'placed', steps)
    await work({ world, broker, emit, telemetry: contexts[1].telemetry })
  } finally {
    let isStopped = false
    const ended = Promise.all(stops.map((stop) => stop())).then(() => (isStopped = true))
    await until(world, () => isStopped)
    await ended
  }
}

async function startService(
  serviceContext: ServiceContext,
  queues: PulledQueues,
  inbox: WireHandler,
): Promise<() => Promise<void>> {
  const queuedBroker = createQueuedBroker(serviceContext, queues)
  const relay = createServiceRelay(serviceContext, queuedBroker)
  await queuedBroker.receiver?.start(inbox)
  relay.start()
  return async () => {
    await queuedBroker.receiver?.stop()
    await relay.stop()
  }
}

async function readSeen(database: Database): Promise<Step[]> {
  return (await database.query<Step>('select key, n from seen order by place')).rows
}

const steps = KEYS.flatMap((key) => [1, 2, 3, 4].map((n) => ({ key, n })))
const assertInOrder = (seen: readonly Step[]): void => {
  for (const key of KEYS)
    assert.deepEqual(
      seen.filter((each) => each.key === key).map(({ n }) => n),
      [1, 2, 3, 4],
    )
}

/** Loses the first message of each partition and duplicates some of the others. */
const faulty = (ordinal: number): MessageOutcome =>
  ordinal <= 2 ? 'lost' : ordinal % 3 === 0 ? 'doubled' : 'kept'

test('a broker that loses acknowledged messages loses events', async () => {
  await withBroker({ outcomeOf: faulty }, async (all) => {
    await all.emit(steps)

    await until(
      all.world,
      async () => (await countPending(emitter)) === 0 && all.broker.storedCount === 0,
    )
    assert.ok(all.broker.lost > 0)
    assert.ok((await readSeen(consumer)).length < steps.length)
  })
})

test("`transport: 'http'` bypasses that broker, and loses nothing", async () => {
  await withBroker({ transport: 'http', outcomeOf: faulty }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countPending(emitter)) === 0)
    assertInOrder(await readSeen(consumer))
  })
})

test('broker-message-ids-are-stable: the broker deduplicates a message that is sent again', async () => {
  const world = manualWorld()
  const { system, orders: service } = eventSystem()
  const broker = new MemoryBroker(world)
  // This test runs no SQL.
  const serviceContext = createTestContext(
    { system, service },
    { world, database: undefined as never },
  )
  const sender = createQueuedBroker(serviceContext, broker.queues())
  const messages = [1, 2, 3].map((n) => createMessage(n, 'a'))

  for (let time = 0; time < 2; time += 1) {
    await sender.deliver('inventory', { ...createMessage(1, 'a'), attempt: time + 1 }, 1_000)
    await sender.deliverAll?.('inventory', messages, 1_000)
  }

  assert.equal(broker.storedCount, 2)
  assert.equal(broker.deduplicated, 2)
})

test('later events of a failing key wait behind it, and other keys continue', async () => {
  let isPoison = true
  const consume = ({ key, n }: Step): void => {
    if (isPoison && key === 'b' && n === 2) throw new Error('poison')
  }
  await withBroker({ consume }, async (all) => {
    await all.emit(steps)

    await until(
      all.world,
      async () => all.broker.storedCount === 0 && (await countPending(consumer)) === 3,
    )
    assert.equal(await countPending(emitter), 0)
    assert.equal((await readSeen(consumer)).length, steps.length - 3)

    isPoison = false
    await retryNow(consumer)
    await until(all.world, async () => (await countPending(consumer)) === 0)
    assertInOrder(await readSeen(consumer))
  })
})

test('delivered-means-committed-or-waiting: while the consumer cannot write, the broker keeps the message and no attempt is counted', async () => {
  await withBroker({}, async (all) => {
    await consumer.query('set default_transaction_read_only = on')
    await all.emit([{ key: 'a', n: 1 }])
    await until(all.world, () =>
      all.telemetry.some((each) => each.type === 'error' && each.operation === 'broker consumer'),
    )
    assert.equal(all.broker.storedCount, 1)

    await consumer.query('set default_transaction_read_only = off')

    await until(all.world, async () => (await readSeen(consumer)).length === 1)
    assert.ok(
      !all.telemetry.some((each) => each.type === 'event.delivery_failed' && each.attempts > 0),
    )
  })
})

const failForKeyB = ({ key }: Step): void => {
  if (key === 'b') throw new HoldfastError('HF_DEPENDENCY_UNAVAILABLE', { detail: 'silent' })
}

test('if a dependency fails for one key, the rest of its queue continues', async () => {
  await withBroker({ consume: failForKeyB }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await readSeen(consumer)).length === steps.length - 4)
    await until(all.world, async () => (await countPending(consumer)) === 4)
  })
})

test('crash-suspects-are-queued: a redelivered message goes to the work queue before its handler starts', async () => {
  const storedCounts: number[] = []
  let broker: MemoryBroker | undefined
  const consume = (): void => void storedCounts.push(broker?.storedCount ?? -1)
  await withBroker({ consume, redeliveries: 1 }, async (all) => {
    broker = all.broker
    await all.emit([{ key: 'a', n: 1 }])

    await until(all.world, async () => (await readSeen(consumer)).length === 1)
    assert.deepEqual(storedCounts, [0], 'the broker was acknowledged first')
  })
})

test('an event from a clock that is far ahead waits, and its queue continues', async () => {
  await withBroker({ aheadMs: 600_000 }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countPending(consumer)) === steps.length)
    assert.equal(all.broker.storedCount, 0)

    all.world.advance(600_000)
    await retryNow(consumer)
    await until(all.world, async () => (await countPending(consumer)) === 0)
    assertInOrder(await readSeen(consumer))
  })
})

const failBadKeys = ({ key }: Step): void => {
  if (key.startsWith('bad')) throw new Error('poison')
}

test('a skipped dead letter has no effect when its message is delivered again', async () => {
  let isFixed = false
  const consume = (step: Step): void => (isFixed ? undefined : failBadKeys(step))
  await withBroker({ consume, retry: [] }, async (all) => {
    const { system, orders: service } = eventSystem()
    const context = createTestContext({ system, service }, { world: all.world, database: emitter })
    const sender = createQueuedBroker(context, all.broker.queues())
    const time = new Date(all.world.clock.wallMs()).toISOString()
    const messages = [1, 2].map((n) => ({ ...createMessage(n, 'bad'), time }))
    await sender.deliverAll?.('inventory', messages.slice(0, 1), 1_000)
    await until(all.world, async () => (await listDeadLetters(consumer)).length === 1)
    await skip(consumer, { edge: EDGE }, { by: 'test', reason: 'invalid' })
    isFixed = true

    await sender.deliverAll?.('inventory', messages, 1_000)

    await until(
      all.world,
      async () => all.broker.storedCount === 0 && (await countPending(consumer)) === 0,
    )
    assert.deepEqual(await readSeen(consumer), [{ key: 'bad', n: 2 }])
  })
})
