/**
 * The number of handlers that an edge runs at once follows its subscription's `concurrency`, the consumer's pool
 * and the number of its instances.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { Network } from '../../../src/core/base/world/world.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { createQueuedBroker } from '../../../src/extensions/brokers/queued-broker.ts'
import { contract } from '../../../src/calls/model/contract.ts'
import { service } from '../../../src/services/model/service.ts'
import type { SqlExecutor } from '../../../src/core/model/executor.ts'
import { subscribe, type Subscription } from '../../../src/core/model/subscription.ts'
import { subscribeBatch } from '../../../src/core/model/batch-subscription.ts'
import { system } from '../../../src/services/model/system.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import {
  clear,
  createTestContext,
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  orders,
  outboxSize,
  type Step,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { MemoryBroker } from '../../support/memory-queues.ts'
import { createServiceRelay, createServiceServer } from '../../support/service-server.ts'

const POOL_SIZE = 20

const inventory = contract('inventory', {})

const url = await freshPostgresUrl()

/** Counts the handlers that are running, and holds them until it is opened. */
class Gate {
  readonly #opened = Promise.withResolvers<void>()
  readonly open = this.#opened.resolve
  running = 0
  peak = 0

  readonly pass = async (): Promise<void> => {
    this.running += 1
    this.peak = Math.max(this.peak, this.running)
    await this.#opened.promise
    this.running -= 1
  }
}

interface EdgeOptions {
  readonly instances?: number
  readonly isQueued?: boolean
  /** Returns true if the instance crashes during this delivery. */
  readonly crashes?: () => boolean
}

/** Starts a producer, and instances of a consumer that each have their own pool. */
async function startEdge(
  t: TestContext,
  subscription: Subscription<typeof inventory, SqlExecutor>,
  { instances = 1, isQueued = false, crashes = () => false }: EdgeOptions = {},
) {
  const consumer = service(inventory, noDatabase, { handlers: {}, subscriptions: [subscription] })
  const producer = eventSystem().orders
  const shop = system('shop', { services: [producer, consumer] })
  const send: Network['send'] = async (origin, { headers, body }) => {
    const handling = running[Number(origin)]?.server.handle(incomingRequest(body ?? '', headers))
    // The handlers go on, so they race with the next attempt, which may reach another instance.
    if (handling === undefined || crashes())
      throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'crashed' })
    return handling
  }
  const network = { send, listen: () => Promise.reject(new Error('the test has no ports')) }
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network }
  const source = await eventDatabase(connectPostgres({ url, poolSize: 4 }))
  await clear(source)
  const queues = new MemoryBroker(world)
  const warnings: string[] = []
  const logs = {
    level: 'warn',
    write: ({ message }: { message: string }) => void warnings.push(message),
  } as const
  const running = Array.from({ length: instances }, () => {
    const database = openDatabase(connectPostgres({ url, poolSize: POOL_SIZE }), world)
    const context = {
      ...createTestContext({ system: shop, service: consumer }, { world, database }),
      logs,
    }
    const { receiver } = isQueued ? createQueuedBroker(context, queues.queues()) : {}
    return { database, receiver, server: createServiceServer(context) }
  })
  const context = {
    ...createTestContext({ system: shop, service: producer }, { world, database: source }),
    resolve: () => running.map((_, index) => String(index)),
    wake: () => relay.wake(),
  }
  const broker = isQueued ? createQueuedBroker(context, queues.queues()) : httpPush(context)
  const relay = createServiceRelay(context, broker)
  await broker.receiver?.start(createServiceServer(context).handle)
  for (const { receiver, server } of running) await receiver?.start(server.handle)
  relay.start()
  t.after(async () => {
    await relay.stop()
    for (const { receiver, server, database } of running) {
      await receiver?.stop()
      await server.drain()
      await database.close()
    }
    await source.close()
  })
  return {
    source,
    warnings,
    pools: running.map(({ database }) => database),
    emit: (steps: readonly Step[]) => emitSteps(context, 'placed', steps),
    drain: () => eventually(async () => (await outboxSize(source)) === 0),
  }
}

const distinctKeys = (count: number): Step[] =>
  Array.from({ length: count }, (_, n) => ({ key: `k${n}`, n }))

const plain = (gate: Gate, options = {}): Subscription<typeof inventory, SqlExecutor> =>
  subscribe(orders.placed, gate.pass, options)

const prepared = (gate: Gate, concurrency: number): Subscription<typeof inventory, SqlExecutor> =>
  subscribe(
    orders.placed,
    withPrepare(gate.pass, () => {}),
    { concurrency },
  )

const batched = (gate: Gate): Subscription<typeof inventory, SqlExecutor> =>
  subscribeBatch(orders.placed, gate.pass, { maxSize: 5, concurrency: 7 })

const CASES: readonly (readonly [
  name: string,
  peak: number,
  declare: typeof batched,
  EdgeOptions & { events?: number },
])[] = [
  ['by default, handlers use 60% of the pool', 12, plain, {}],
  ['two instances run twice as many handlers', 24, plain, { instances: 2 }],
  [
    'a low concurrency holds across the deliveries of a backlog',
    2,
    (gate) => plain(gate, { concurrency: 2 }),
    { events: 150 },
  ],
  [
    'concurrency applies to each instance',
    30,
    (gate) => plain(gate, { concurrency: 15 }),
    { instances: 2 },
  ],
  [
    'concurrency covers prepare phases, which need no connection',
    60,
    (gate) => prepared(gate, 30),
    { instances: 2, events: 100 },
  ],
  ['the batches of one delivery run in parallel', 7, batched, {}],
  [
    'handlers run in parallel behind a broker',
    18,
    (gate) => plain(gate, { concurrency: 18 }),
    { isQueued: true },
  ],
  [
    'prepare phases run in parallel behind a broker',
    20,
    (gate) => prepared(gate, 20),
    { isQueued: true },
  ],
]

for (const [name, peak, declare, { events = 40, ...options }] of CASES) {
  test(name, async (t) => {
    const gate = new Gate()
    t.after(() => gate.open())
    const { emit, drain } = await startEdge(t, declare(gate), options)

    await emit(distinctKeys(events))
    await eventually(() => gate.running >= peak)
    gate.open()
    await drain()

    assert.equal(gate.peak, peak)
  })
}

test('a concurrency above the pool size leaves connections for requests', async (t) => {
  const gate = new Gate()
  t.after(() => gate.open())
  const { emit, drain, pools } = await startEdge(t, plain(gate, { concurrency: 64 }))

  await emit(distinctKeys(60))
  await eventually(() => gate.running >= 19)
  const request = { timeoutMs: 120_000, share: { operation: 'request', account: 'acme' } }
  const runningMeanwhile = await pools[0]?.transaction(request, async (tx) => {
    await tx.query('select 1')
    return gate.running
  })
  gate.open()
  await drain()

  assert.deepEqual([runningMeanwhile, gate.peak], [19, 19])
})

test('each key keeps its order while deliveries to two instances are cut off', async (t) => {
  let deliveries = 0
  const record = subscribe<typeof orders.placed, typeof inventory, SqlExecutor>(
    orders.placed,
    async ({ tx, event: { key, n } }) => {
      await tx.query('insert into seen (key, n) values ($1, $2)', [key, n])
    },
  )
  const crashes = (): boolean => [1, 4, 9, 30].includes((deliveries += 1))
  const { emit, drain, source } = await startEdge(t, record, { instances: 2, crashes })

  await emit(Array.from({ length: 200 }, (_, n) => ({ key: `k${n % 40}`, n })))
  await drain()

  const { rows } = await source.query<Step>('select key, n from seen order by place')
  assert.equal(rows.length, 200)
  for (const steps of Map.groupBy(rows, ({ key }) => key).values())
    assert.deepEqual(
      steps,
      steps.toSorted((one, other) => one.n - other.n),
    )
})

test('a concurrency that the pool cannot serve is reported once', async (t) => {
  const subscription: ReturnType<typeof plain> = subscribe(orders.placed, () => {}, {
    concurrency: POOL_SIZE + 1,
  })
  const { emit, drain, warnings } = await startEdge(t, subscription)

  await emit(distinctKeys(3))
  await drain()

  assert.equal(warnings.length, 1)
  assert.match(warnings.join(), /concurrency is 21, but its handlers share 20 connections/)
})
