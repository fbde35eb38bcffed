/**
 * Lists the SQL statements that a command and its event cost, so that an added statement fails a
 * test.
 *
 * The tests use the real relay, HTTP push and `receive` over connections that record every
 * statement. PGlite runs one statement at a time, as the simulator does, where each statement is a
 * step.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { ConnectionPool } from '../../../src/core/db/connection.ts'
import { EdgeSender } from '../../../src/core/events/delivery/edge-sender.ts'
import { EventQueue } from '../../../src/core/events/delivery/event-queue.ts'
import { httpPush } from '../../../src/services/host/http-push.ts'
import { Dispatcher } from '../../../src/core/events/relay/dispatcher.ts'
import { noWatermark } from '../../../src/core/events/outbox/scan-bounds.ts'
import { contract } from '../../../src/calls/model/contract.ts'
import type { EmitOptions } from '../../../src/core/model/handler.ts'
import { service } from '../../../src/services/model/service.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { subscribeBatch } from '../../../src/core/model/batch-subscription.ts'
import { system as declareSystem } from '../../../src/services/model/system.ts'
import { engines, pglite, postgres } from '../../support/databases.ts'
import {
  emitSteps,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  createTestContext,
  orders as ordersContract,
  until,
} from '../../support/event-world.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { type RecordedPool, recordRoundTrips } from '../../support/round-trips.ts'
import { createServiceRelay, receive } from '../../support/service-server.ts'

const COUNT_OUTBOX = 'select count(*)::int as n from hf.outbox'

const sent: string[] = []

/** Returns the first words of a statement. */
const statementPrefix = (text: string): string =>
  /^\s*(\w+(?: \w+ [\w.]+)?)/.exec(text)?.[1] ?? text

const isWatermarkQuery = (text: string): boolean => text.endsWith('from hf.seq')

function record(text: string): void {
  if (text !== COUNT_OUTBOX) sent.push(text)
}

function recordStatements(connections: ConnectionPool): ConnectionPool {
  return {
    // Pretend that the database is shared, so that the relay also runs its multi-process queries.
    exclusive: false,
    close: () => connections.close(),
    async acquire(waitMsMax) {
      const connection = await connections.acquire(waitMsMax)
      return {
        release: (options) => connection.release(options),
        query: (text, params, rowMode) => {
          record(text)
          return connection.query(text, params, rowMode)
        },
        script: (text) => {
          record(text)
          return connection.script(text)
        },
      }
    },
  }
}

const source = await eventDatabase(recordStatements(await pglite.fresh()))
const target = await eventDatabase(recordStatements(await pglite.fresh()))
after(() => Promise.all([source.close(), target.close()]))

/** Starts a relay that pushes from `orders` to `inventory`. */
function startEdge() {
  const { system, orders, inventory } = eventSystem()
  const consumer = createTestContext(
    { system, service: inventory },
    { world: manualWorld(), database: target },
  )
  const world = manualWorld({
    send: (_, { headers, body }) => receive(consumer, incomingRequest(body ?? '', headers)),
  })
  const serviceContext = createTestContext({ system, service: orders }, { world, database: source })
  const relay = createServiceRelay(serviceContext, httpPush(serviceContext))
  relay.start()
  const emit = async (count = 1): Promise<void> => {
    const steps = Array.from({ length: count }, (_, n) => ({ key: '', n }))
    await emitSteps({ ...serviceContext, wake: (edges) => relay.wake(edges) }, 'noted', steps)
    await until(
      world,
      async () => (await source.query<{ n: number }>(COUNT_OUTBOX)).rows[0]?.n === 0,
    )
  }
  return { world, running: relay, emit }
}

if (engines.includes(pglite)) {
  test('a single event costs nine statements', async () => {
    const { running: relay, emit } = startEdge()
    await emit()
    sent.length = 0

    await emit()
    const statements = sent.map(statementPrefix)
    await relay.stop()

    assert.deepEqual(statements, [
      'begin isolation level',
      'insert into hf.outbox',
      'commit',
      'with fetched as',
      'begin isolation level',
      'insert into hf.inbox',
      'insert into seen',
      'commit',
      'delete from hf.outbox',
    ])
  })
}

if (engines.includes(pglite)) {
  test('low watermarks are queried only after 100 events have been delivered', async () => {
    const { world, running: relay, emit } = startEdge()
    sent.length = 0

    for (let n = 0; n < 10; n += 1) {
      world.advance(300)
      await emit()
    }
    const queriesBefore = sent.filter(isWatermarkQuery).length
    await emit(100)
    await until(world, () => sent.some(isWatermarkQuery))
    await relay.stop()

    assert.equal(queriesBefore, 0)
  })
}

type Cost = readonly [statements: number, roundTrips: number, commits: number]

const isFromRelay = (texts: readonly string[]): boolean =>
  texts.some((text) => text.includes('synchronous_commit'))

/** Counts what was sent since the last call. Each round trip of the relay is a transaction. */
function takeCost(recorded: RecordedPool): Cost {
  const trips = recorded.take()
  const commits = trips.filter((texts) => texts.includes('commit') || isFromRelay(texts))
  return [trips.flat().length, trips.length, commits.length]
}

const inventoryService = service(contract('inventory', {}), noDatabase, {
  handlers: {},
  subscriptions: [
    subscribe(ordersContract.placed, async ({ tx, event: { n } }) => {
      await tx.query('insert into seen (n) values ($1)', [n])
    }),
    subscribeBatch(ordersContract.noted, async ({ tx, events }) => {
      await tx.query('insert into seen (n) select unnest($1::int[])', [
        events.map(({ event }) => event.n),
      ])
    }),
  ],
})

const COSTS: readonly {
  readonly name: string
  readonly event: 'placed' | 'noted'
  readonly count: number
  readonly options?: EmitOptions
  readonly expected: Record<'emit' | 'relay' | 'consumer', Cost>
}[] = [
  {
    name: 'one event',
    event: 'placed',
    count: 1,
    expected: { emit: [3, 1, 1], relay: [4, 2, 2], consumer: [4, 3, 1] },
  },
  {
    name: '20 events of a batch subscription',
    event: 'noted',
    count: 20,
    expected: { emit: [3, 1, 1], relay: [4, 2, 2], consumer: [4, 3, 1] },
  },
  {
    name: 'a delayed event',
    event: 'placed',
    count: 1,
    options: { delay: new Date(0) },
    expected: { emit: [3, 1, 1], relay: [4, 2, 2], consumer: [4, 3, 1] },
  },
]

if (engines.includes(postgres)) {
  const [producerPool, consumerPool] = [
    recordRoundTrips(await postgres.fresh()),
    recordRoundTrips(await postgres.fresh()),
  ]
  const [from, to] = [
    await eventDatabase(producerPool.pool),
    await eventDatabase(consumerPool.pool),
  ]
  after(() => Promise.all([from.close(), to.close()]))
  const { orders } = eventSystem()
  const system = declareSystem('shop', { services: [orders, inventoryService] })
  const consumer = createTestContext(
    { system, service: inventoryService },
    { world: manualWorld(), database: to },
  )
  const world = manualWorld({
    send: (_, { headers, body }) => receive(consumer, incomingRequest(body ?? '', headers)),
  })
  const producer = createTestContext({ system, service: orders }, { world, database: from })
  const [edge] = system.eventEdges
  assert.ok(edge)
  const dispatcher = new Dispatcher(
    producer,
    new EdgeSender(producer, httpPush(producer), edge),
    new EventQueue(producer, []),
  )

  for (const { name, event, count, options, expected } of COSTS) {
    test(`the statements, round trips and commits of ${name}`, async () => {
      producerPool.take()
      consumerPool.take()

      await emitSteps(
        producer,
        event,
        Array.from({ length: count }, (_, n) => ({ key: `k${n}`, n })),
        options,
      )
      const emit = takeCost(producerPool)
      await dispatcher.dispatch([0, 1, 2, 3], {
        shouldContinue: () => true,
        followsCrash: false,
        hasNewRows: () => false,
        beforeFetch: () => {},
        onRemoved: () => {},
        watermarkOf: noWatermark,
      })

      assert.deepEqual(
        { emit, relay: takeCost(producerPool), consumer: takeCost(consumerPool) },
        expected,
      )
    })
  }
}
