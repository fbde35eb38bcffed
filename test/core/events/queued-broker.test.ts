/**
 * Tests the queue-based broker on a manual clock. A faulty broker loses events with `ack:
 * 'broker'`, but not with end-to-end acknowledgment.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createQueuedBroker,
  type Queues,
  createRelay,
  listDeadLetters,
  skip,
} from '../../../packages/holdfast/src/events/index.ts'
import { createServiceServer } from '../../../packages/holdfast/src/host/service-server.ts'
import type { ServiceContext } from '../../../packages/holdfast/src/execution/context/index.ts'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import type { Acknowledgement } from '../../../packages/holdfast/src/model/index.ts'
import type { Database } from '../../../packages/holdfast/src/db/index.ts'
import { pglite } from '../../support/databases.ts'
import {
  type Consume,
  emitSteps,
  eventDatabase,
  eventSystem,
  manualWorld,
  type ManualWorld,
  createTestContext,
  type Step,
  until,
} from '../../support/event-world.ts'
import { EDGE, createMessage } from '../../support/broker-rig.ts'
import { type MessageOutcome, MemoryBroker } from '../../support/memory-queues.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e']

interface Fixture {
  readonly world: ManualWorld
  readonly broker: MemoryBroker
  readonly emit: (steps: readonly Step[]) => Promise<void>
  readonly consumer: Database
  readonly emitter: Database
  readonly telemetry: ReturnType<typeof createTestContext>['telemetry']
}

/**
 * Runs an emitter and a consumer over a broker that treats acknowledged messages as `outcomeOf`
 * decides.
 */
async function withBroker(
  {
    ack,
    outcomeOf,
    consume,
    aheadMs = 0,
    isTrusted = true,
    redeliveries = 0,
    combinesMessages = false,
  }: {
    readonly ack: Acknowledgement
    readonly outcomeOf?: (ordinal: number) => MessageOutcome
    readonly consume?: Consume
    /** How far the emitter's clock is ahead, in milliseconds. */
    readonly aheadMs?: number
    /** False if the broker is known to lose acknowledged messages. */
    readonly isTrusted?: boolean
    /** The number of earlier redeliveries to add to each message. */
    readonly redeliveries?: number
    /** True if the broker can deliver several messages as one, as Kafka does. */
    readonly combinesMessages?: boolean
  },
  work: (all: Fixture) => Promise<void>,
): Promise<void> {
  await using first = await pglite.fresh()
  await using second = await pglite.fresh()
  const [emitter, consumer] = [await eventDatabase(first), await eventDatabase(second)]
  const world = manualWorld({ float: 0.5 })
  const broker = new MemoryBroker(world, outcomeOf)
  const { system, orders, inventory } = eventSystem(consume, { ack })
  const { clock } = world
  const ahead = { ...world, clock: { ...clock, wallMs: () => clock.wallMs() + aheadMs } }
  const contexts = [
    createTestContext({ system, service: orders }, { world: ahead, database: emitter }),
    createTestContext({ system, service: inventory }, { world, database: consumer }),
  ] as const
  const stops = await Promise.all(
    contexts.map((serviceContext) => {
      const queues = broker.queues()
      const take: Queues['take'] = async (...all) => {
        const taken = await queues.take(...all)
        const combined = combinesMessages ? { following: [] } : {}
        return taken && { ...taken, ...combined, redeliveries: taken.redeliveries + redeliveries }
      }
      return startService(serviceContext, { ...queues, take, isTrusted })
    }),
  )
  try {
    const emit: Fixture['emit'] = async (steps) => emitSteps(contexts[0], 'placed', steps)
    await work({ world, broker, emit, consumer, emitter, telemetry: contexts[1].telemetry })
  } finally {
    let isStopped = false
    const ended = Promise.all(stops.map((stop) => stop())).then(() => (isStopped = true))
    await until(world, () => isStopped)
    await ended
  }
}

async function startService(
  serviceContext: ServiceContext,
  queues: Queues,
): Promise<() => Promise<void>> {
  const queuedBroker = createQueuedBroker(serviceContext, queues)
  const inbox = createServiceServer(serviceContext)
  const relay = createRelay(serviceContext, queuedBroker)
  await queuedBroker.receiver?.start(inbox.handle)
  relay.start()
  return async () => {
    await queuedBroker.receiver?.stop()
    await relay.stop()
  }
}

async function readSeen(database: Database): Promise<Step[]> {
  return (await database.query<Step>('select key, n from seen order by place')).rows
}

async function countOutbox(database: Database): Promise<number> {
  const text = 'select count(*)::int as n from hf.outbox where edge = $1'
  return (await database.query<{ n: number }>(text, [EDGE])).rows[0]?.n ?? 0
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

test('with broker acknowledgment, a broker that loses acknowledged messages loses events', async () => {
  await withBroker({ ack: 'broker', outcomeOf: faulty }, async (all) => {
    await all.emit(steps)

    await until(
      all.world,
      async () => (await countOutbox(all.emitter)) === 0 && all.broker.storedCount === 0,
    )
    assert.ok(all.broker.lost > 0)
    assert.ok((await readSeen(all.consumer)).length < steps.length)
  })
})

test('E1: with end-to-end acknowledgment, lost and duplicated broker messages do no harm', async () => {
  await withBroker({ ack: 'end-to-end', outcomeOf: faulty }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countOutbox(all.emitter)) === 0)
    assert.ok(all.broker.lost > 0)
    assertInOrder(await readSeen(all.consumer))
  })
})

test('E4: an untrusted broker loses no events, even if the edge requests broker acknowledgment', async () => {
  await withBroker({ ack: 'broker', outcomeOf: faulty, isTrusted: false }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countOutbox(all.emitter)) === 0)
    assert.ok(all.broker.lost > 0)
    assertInOrder(await readSeen(all.consumer))
  })
})

test('E1: with end-to-end acknowledgment, the outbox keeps an event until its consumer acknowledges it', async () => {
  let isReady = false
  const consume = (): void => {
    if (!isReady) throw new Error('not ready')
  }
  await withBroker({ ack: 'end-to-end', consume }, async (all) => {
    await all.emit([{ key: 'a', n: 1 }])

    await until(all.world, async () => all.telemetry.some(({ type }) => type === 'error'))
    assert.equal(await countOutbox(all.emitter), 1)
    assert.equal(
      await countOutbox(all.consumer),
      0,
      'a consumer that acknowledges end to end parks nothing',
    )

    isReady = true
    await all.emitter.query(
      'update hf.outbox set due_at = clock_timestamp() where last_error is not null',
    )
    await until(all.world, async () => (await countOutbox(all.emitter)) === 0)
    assert.deepEqual(await readSeen(all.consumer), [{ key: 'a', n: 1 }])
  })
})

test('E2: with broker acknowledgment, the broker deduplicates a message that is sent again', async () => {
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

test('I2: later events of a parked key are parked behind it, and other keys continue', async () => {
  let isPoison = true
  const consume = ({ key, n }: Step): void => {
    if (isPoison && key === 'b' && n === 2) throw new Error('poison')
  }
  await withBroker({ ack: 'broker', consume }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countOutbox(all.consumer)) === 3)
    assert.equal(await countOutbox(all.emitter), 0)
    assert.equal((await readSeen(all.consumer)).length, steps.length - 3)

    isPoison = false
    await all.consumer.query(
      'update hf.outbox set due_at = clock_timestamp() where last_error is not null',
    )
    await until(all.world, async () => (await countOutbox(all.consumer)) === 0)
    assertInOrder(await readSeen(all.consumer))
  })
})

test('I3: while the consumer cannot write, its queue waits and nothing is parked', async () => {
  await withBroker({ ack: 'broker' }, async (all) => {
    await all.consumer.query('set default_transaction_read_only = on')
    await all.emit([{ key: 'a', n: 1 }])
    await until(all.world, () =>
      all.telemetry.some((each) => each.type === 'error' && each.operation === 'broker consumer'),
    )
    assert.equal(all.broker.storedCount, 1)

    await all.consumer.query('set default_transaction_read_only = off')

    await until(all.world, async () => (await readSeen(all.consumer)).length === 1)
    assert.ok(
      !all.telemetry.some(({ type }) => type === 'event.delivery_failed'),
      'nothing was parked',
    )
  })
})

const failForKeyB = ({ key }: Step): void => {
  if (key === 'b') throw new HoldfastError('HF_DEPENDENCY_UNAVAILABLE', { detail: 'silent' })
}

test('I3: if a dependency fails for only one event, the rest of its queue does not wait forever', async () => {
  await withBroker({ ack: 'broker', consume: failForKeyB }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await readSeen(all.consumer)).length === steps.length - 4)
    await until(all.world, async () => (await countOutbox(all.consumer)) === 4)
  })
})

test('I4: a message that repeatedly crashed its consumer is parked immediately and retried from the outbox', async () => {
  await withBroker({ ack: 'broker', redeliveries: 9 }, async (all) => {
    await all.emit([{ key: 'a', n: 1 }])

    await until(all.world, async () => (await countOutbox(all.consumer)) === 1)
    const parked = all.telemetry.find((each) => each.type === 'event.delivery_failed')
    assert.match(
      String(parked?.error),
      /HF_CONNECTION_LOST: the consumer stopped responding 9 times/,
    )

    await until(all.world, async () => (await readSeen(all.consumer)).length === 1)
  })
})

test('I4: with end-to-end acknowledgment, the emitter learns that a message repeatedly crashed its consumer', async () => {
  await withBroker({ ack: 'end-to-end', redeliveries: 3 }, async (all) => {
    await all.emit([{ key: 'a', n: 1 }])

    const text = `select last_error as error from hf.outbox where last_error is not null`
    await until(all.world, async () => (await all.emitter.query(text)).rowCount === 1)

    const { rows } = await all.emitter.query<{ error: string }>(text)
    assert.match(
      rows[0]?.error ?? '',
      /HF_CONNECTION_LOST: the consumer stopped responding 3 times/,
    )
    assert.deepEqual(await readSeen(all.consumer), [])
  })
})

test('an event from a clock that is far ahead is parked, and its queue continues', async () => {
  await withBroker({ ack: 'broker', aheadMs: 600_000 }, async (all) => {
    await all.emit(steps)

    await until(all.world, async () => (await countOutbox(all.consumer)) === steps.length)
    assert.equal(all.broker.storedCount, 0)

    all.world.advance(600_000)
    await all.consumer.query(
      'update hf.outbox set due_at = clock_timestamp() where last_error is not null',
    )
    await until(all.world, async () => (await countOutbox(all.consumer)) === 0)
    assertInOrder(await readSeen(all.consumer))
  })
})

const failBadKeys = ({ key }: Step): void => {
  if (key.startsWith('bad')) throw new Error('poison')
}

/** Makes the next failure of each parked event its last, if that failure counts. */
async function countDeadLetters(consumer: Database): Promise<number> {
  await consumer.query(
    `update hf.outbox set due_at = clock_timestamp(), attempts = 11 where due_at < 'infinity'`,
  )
  return (await listDeadLetters(consumer, { edge: EDGE })).length
}

test('many parked events become dead letters once another event has succeeded', async () => {
  await withBroker({ ack: 'broker', consume: failBadKeys }, async (all) => {
    await all.emit(Array.from({ length: 8 }, (_, n) => ({ key: `bad${n}`, n })))
    await until(
      all.world,
      async () =>
        (await all.consumer.query('select from hf.outbox where attempts > 1')).rowCount === 8,
    )

    await all.emit([{ key: 'a', n: 1 }])

    await until(all.world, async () => (await countDeadLetters(all.consumer)) === 8)
  })
})

test('I3: an event whose dependency is down is parked sooner while others succeed', async () => {
  await withBroker({ ack: 'broker', consume: failForKeyB }, async (all) => {
    await all.emit([{ key: 'a', n: 1 }])
    await until(all.world, async () => (await readSeen(all.consumer)).length === 1)

    await all.emit([{ key: 'b', n: 1 }])

    await until(all.world, async () => (await countOutbox(all.consumer)) === 1)
    assert.ok(countRequeues(all) <= 3)
  })
})

function countRequeues({ telemetry }: Fixture): number {
  return telemetry.filter((each) => each.type === 'error' && each.operation === 'broker consumer')
    .length
}

test('I7: a message that has held its queue for long is parked instead of requeued', async () => {
  let world: ManualWorld | undefined
  const consume = (step: Step): void => {
    if (world === undefined) return
    world.advance(9_000)
    world = undefined
    failForKeyB(step)
  }
  await withBroker({ ack: 'broker', consume }, async (all) => {
    world = all.world

    await all.emit([1, 2, 3].map((n) => ({ key: 'b', n })))

    await until(all.world, async () => (await readSeen(all.consumer)).length === 3)
    assert.deepEqual(
      (await readSeen(all.consumer)).map(({ n }) => n),
      [1, 2, 3],
    )
    assert.equal(countRequeues(all), 0)
  })
})

for (const [how, options] of [
  ['again', { redeliveries: 1 }],
  ['in another group', { combinesMessages: true }],
] as const) {
  test(`I8: a skipped dead letter has no effect when its message is delivered ${how}`, async () => {
    let isFixed = false
    const consume = (step: Step): void => (isFixed ? undefined : failBadKeys(step))
    await withBroker({ ack: 'broker', consume, ...options }, async (all) => {
      const { system, orders: service } = eventSystem()
      const context = createTestContext(
        { system, service },
        { world: all.world, database: all.emitter },
      )
      const sender = createQueuedBroker(context, all.broker.queues())
      const time = new Date(all.world.clock.wallMs()).toISOString()
      const messages = [1, 2].map((n) => ({ ...createMessage(n, 'bad'), time }))
      await sender.deliverAll?.('inventory', messages.slice(0, 1), 1_000)
      await until(all.world, async () => (await countDeadLetters(all.consumer)) === 1)
      await skip(all.consumer, { edge: EDGE }, { by: 'test', reason: 'invalid' })
      isFixed = true

      await sender.deliverAll?.('inventory', messages, 1_000)

      await until(all.world, () => all.broker.storedCount === 0)
      assert.deepEqual(await readSeen(all.consumer), [{ key: 'bad', n: 2 }])
    })
  })
}
