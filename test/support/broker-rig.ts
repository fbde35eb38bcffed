/**
 * A test rig with an emitter, a consumer and a broker between them. Each service has a database on
 * a real PostgreSQL server. The rig runs in real time, because external brokers have their own
 * clocks.
 */
import assert from 'node:assert/strict'
import type { BrokerFactory } from '../../src/services/context/broker-factory.ts'
import { listDeadLetters } from '../../src/core/events/dead-letters.ts'
import { type Relay } from '../../src/core/events/relay/relay.ts'
import type { Message } from '../../src/core/events/envelope/message.ts'
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { SubscriptionOptions } from '../../src/core/model/subscription.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { kafkaExtension } from '../../src/extensions/kafka/extension.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import type { Network } from '../../src/core/base/world/world.ts'
import { postgres } from './databases.ts'
import {
  type Consume,
  emitSteps,
  EVENT_MIGRATIONS,
  eventDatabase,
  eventSystem,
  createTestContext,
  type Step,
} from './event-world.ts'
import { createServiceRelay, createServiceServer } from './service-server.ts'

/** The broker under test. */
export interface TestBroker {
  readonly createBroker: BrokerFactory
  /** Interrupts the broker briefly, whatever it is doing, and resolves when it works again. */
  readonly interrupt: () => Promise<void>
  /** Counts the messages that the broker currently stores for the consumer. */
  readonly countStored: () => Promise<number>
}

/** The options of a rig. */
export interface RigOptions extends SubscriptionOptions {
  readonly consume?: Consume
}

/** Runs the emitter `orders` and the consumer `inventory` over one broker. */
export class Rig {
  readonly orders: ServiceContext & { readonly telemetry: TelemetryEvent[] }
  readonly inventory: ServiceContext & { readonly telemetry: TelemetryEvent[] }
  readonly #createTestBroker: (rig: Rig) => TestBroker
  #testBroker: TestBroker | undefined
  #stopConsumer: (() => Promise<void>) | undefined
  #wake: () => void = () => {}
  #stops: (() => Promise<void>)[] = []
  /** False while the emitter's network cannot reach the consumer. */
  isReachable = true

  private constructor(
    databases: { readonly emitter: Database; readonly consumer: Database },
    { consume, ...subscription }: RigOptions,
    createTestBroker: (rig: Rig) => TestBroker,
  ) {
    const { system, orders, inventory } = eventSystem(consume, subscription)
    const world = {
      clock: nodeClock,
      timers: nodeTimers,
      random: nodeRandom,
      network: this.#network,
    }
    this.orders = {
      ...createTestContext({ system, service: orders }, { world, database: databases.emitter }),
      wake: () => this.#wake(),
    }
    this.inventory = createTestContext(
      { system, service: inventory },
      { world, database: databases.consumer },
    )
    this.#createTestBroker = createTestBroker
  }

  /** Creates and starts both services. */
  static async start(
    createTestBroker: (rig: Rig) => TestBroker,
    options: RigOptions = {},
  ): Promise<Rig> {
    const [emitter, consumer] = await Promise.all([
      postgres.fresh('core').then((fresh) => eventDatabase(fresh)),
      postgres.fresh('core').then((fresh) => eventDatabase(fresh)),
    ])
    const rig = new Rig({ emitter, consumer }, options, createTestBroker)
    if (rig.testBroker.createBroker.isKafka === true) {
      const features = [{ ...kafkaExtension, isUsed: true }]
      for (const each of [emitter, consumer]) await migrate(each, EVENT_MIGRATIONS, { features })
    }
    await rig.startConsumer()
    await rig.run(rig.orders)
    return rig
  }

  get testBroker(): TestBroker {
    this.#testBroker ??= this.#createTestBroker(this)
    return this.#testBroker
  }

  /** Starts a service and returns a function that stops it. */
  async run(serviceContext: ServiceContext): Promise<() => Promise<void>> {
    let relay: Relay | undefined
    const context = { ...serviceContext, wake: () => relay?.wake() }
    const inbox = createServiceServer(context)
    const broker = this.testBroker.createBroker(context)
    const running = createServiceRelay(context, broker)
    relay = running
    if (serviceContext.service.name === 'inventory') this.#inbox = inbox
    else this.#wake = () => running.wake()
    this.isReachable = true
    await broker.receiver?.start(inbox.handle)
    running.start()
    const stopService = async (): Promise<void> => {
      this.#stops = this.#stops.filter((each) => each !== stopService)
      await broker.receiver?.stop()
      await inbox.drain()
      await running.stop()
      await broker.receiver?.close()
    }
    this.#stops.push(stopService)
    return stopService
  }

  /** Stops the consumer. */
  async stopConsumer(): Promise<void> {
    this.isReachable = false
    await this.#stopConsumer?.()
  }

  /** Starts the consumer, keeping its database. */
  async startConsumer(): Promise<void> {
    this.#stopConsumer = await this.run(this.inventory)
  }

  async emit(name: 'placed' | 'noted', steps: readonly Step[]): Promise<void> {
    await emitSteps(this.orders, name, steps)
  }

  /** Counts the consumed steps. */
  async count(): Promise<number> {
    const text = 'select count(*)::int as n from seen'
    return (await this.inventory.database.query<{ n: number }>(text)).rows[0]?.n ?? 0
  }

  /** Returns the consumed steps, in order. */
  async seen(): Promise<Step[]> {
    const text = 'select key, n from seen order by place'
    return (await this.inventory.database.query<Step>(text)).rows
  }

  /** Counts the events of the edge that the emitter still stores. */
  countUnsent(): Promise<number> {
    return countPending(this.orders.database)
  }

  /** Returns the dead letters of the edge, each with the database that stores it. */
  async deadLetters(): Promise<readonly { readonly database: Database; readonly id: string }[]> {
    const databases = [this.orders.database, this.inventory.database]
    const found = await Promise.all(
      databases.map(async (database) =>
        (await listDeadLetters(database, { edge: EDGE })).map(({ id }) => ({ database, id })),
      ),
    )
    return found.flat()
  }

  /** Makes failed events due now. */
  async retryNow(): Promise<void> {
    for (const { database } of [this.orders, this.inventory]) await retryNow(database)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.map((stopService) => stopService()))
    await Promise.all([this.orders.database.close(), this.inventory.database.close()])
  }

  #inbox: ReturnType<typeof createServiceServer> | undefined

  readonly #network: Network = {
    listen: () => Promise.reject(new Error('the rig has no ports')),
    send: async (origin, { method, path, headers, body, signal }) => {
      if (origin !== 'http://inventory' || !this.isReachable || this.#inbox === undefined)
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: `${origin} is unreachable` })
      const readBody = async (bytesMax: number): Promise<Uint8Array> => {
        if ((body?.length ?? 0) > bytesMax)
          throw new HoldfastError('HF_BODY_TOO_LARGE', { detail: `over ${bytesMax} bytes` })
        return body ?? new Uint8Array()
      }
      return this.#inbox.handle({ method, path, headers, readBody, signal })
    },
  }
}

/** The name of the rig's edge. */
export const EDGE = 'orders>inventory'

/** Counts the events of the edge in the outbox and on the work queue. */
export async function countPending(database: Database): Promise<number> {
  const text = `select from hf.outbox where edge = $1 union all select from hf.waiting_event where name = $1`
  return (await database.query(text, [EDGE])).rowCount
}

/** Makes the failed events in a database due now. */
export async function retryNow(database: Database): Promise<void> {
  await database.query(
    `update hf.waiting_event set wake_at = clock_timestamp() where status = 'scheduled'`,
  )
}

/** Builds a message on the edge, as a relay would pass it to a broker. */
export function createMessage(n: number, key = ''): Message {
  return {
    id: `019a0000-0000-7000-8000-${String(n).padStart(12, '0')}`,
    edge: EDGE,
    event: key === '' ? 'orders.noted' : 'orders.placed',
    key,
    payload: { key, n },
    time: new Date().toISOString(),
    traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
    attempt: 1,
  }
}

/** Groups the step numbers by key, in the order in which they were consumed. */
export function byKey(seen: readonly Step[]): Readonly<Record<string, readonly number[]>> {
  const keys = Map.groupBy(seen, ({ key }) => key)
  return Object.fromEntries([...keys].map(([key, steps]) => [key, steps.map(({ n }) => n)]))
}

/** Starts the broker's receiver for `orders` and returns the error with which it fails. */
export async function failureOfStart(
  createBroker: BrokerFactory,
  name: 'orders' | 'inventory' = 'orders',
): Promise<HoldfastError> {
  const { system, [name]: service } = eventSystem()
  const network = {
    send: () => Promise.reject(new Error()),
    listen: () => Promise.reject(new Error()),
  }
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network }
  // The receiver checks the broker's configuration before it runs any SQL.
  const { receiver } = createBroker(
    createTestContext({ system, service }, { world, database: undefined as never }),
  )
  assert.ok(receiver)
  try {
    await receiver.start(() => assert.fail('no message should be delivered'))
  } catch (error) {
    assert.ok(error instanceof HoldfastError)
    assert.equal(error.effect, 'none')
    return error
  } finally {
    await receiver.close()
  }
  return assert.fail('the receiver should have failed to start')
}
