/**
 * A small event system for tests, on a manual clock: `orders` emits, and `inventory` and `mail`
 * subscribe.
 *
 * The databases are real and run in real time, but the test controls Holdfast's clock, timers and
 * random numbers. `until` drives both: it yields to the event loop and advances the clock, and
 * never sleeps.
 */
import assert from 'node:assert/strict'
import { setImmediate as turn } from 'node:timers/promises'
import type { EmitOptions } from '../../src/core/model/handler.ts'
import { type Schema, voidSchema } from '../../src/core/model/schema.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { system, type System } from '../../src/services/model/system.ts'
import { command, contract } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import { sql } from '../../src/core/model/executor.ts'
import { subscribe, type SubscriptionOptions } from '../../src/core/model/subscription.ts'
import type { TelemetryEvent } from '../../src/core/telemetry/events.ts'
import type { ConnectionPool } from '../../src/core/db/connection.ts'
import type { Database } from '../../src/core/db/database.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import type { IncomingRequest } from '../../src/core/base/world/network.ts'
import type { Network, World } from '../../src/core/base/world/world.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { createEmitter } from '../../src/core/events/outbox/emit-buffer.ts'
import { executeCommand } from '../../src/core/transaction/idempotent-transaction.ts'
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import { outboxOf, type OwnOutbox } from '../../src/core/events/outbox/own-outbox.ts'
import { workOf } from '../../src/services/context/service-work.ts'
import { HANDLER_OUTBOX } from '../../src/core/events/outbox/handler-outbox.ts'

/** A world whose clock moves only when the test advances it. */
export interface ManualWorld extends World {
  /** Advances the clock and runs the timers that are due. */
  advance(ms: number): void
}

/**
 * Creates a manual world. `float` is the value of every random number (0 disables jittered delays),
 * and `send` is the network.
 */
export function manualWorld(
  options: { readonly float?: number; readonly send?: Network['send'] } = {},
): ManualWorld {
  let nowMs = 0
  let timers: { readonly atMs: number; readonly run: () => void }[] = []
  return {
    clock: { monotonicMs: () => nowMs, wallMs: () => 1_700_000_000_000 + nowMs },
    timers: {
      after(delayMs, run) {
        const timer = { atMs: nowMs + Math.max(0, delayMs), run }
        timers.push(timer)
        return () => {
          timers = timers.filter((each) => each !== timer)
        }
      },
    },
    random: { float: () => options.float ?? 0, bytes: (length) => nodeRandom.bytes(length) },
    network: {
      send: options.send ?? (() => Promise.reject(new Error('this world has no network'))),
      listen: () => Promise.reject(new Error('this world has no network')),
    },
    advance(ms) {
      nowMs += ms
      const due = timers.filter((each) => each.atMs <= nowMs)
      timers = timers.filter((each) => each.atMs > nowMs)
      for (const each of due) each.run()
    },
  }
}

/** The number of clock steps after which `until` fails, equal to 100 s of manual time. */
const STEPS_MAX = 20_000

/** The real time after which `until` fails, since a relay in a tight loop never lets the clock advance. */
const TIMEOUT_MS = 180_000

/**
 * A transaction timeout that marks the transaction as held open by the test, so that the clock
 * keeps advancing.
 */
export const HELD_OPEN_TIMEOUT_MS = 9_999

/** The statements that are in flight on the real databases. */
const inFlight = new Set<Promise<unknown>>()

/**
 * Advances the clock in steps of 5 ms until `isDone` returns true. The clock stops while a
 * statement is in flight, so that a slow machine does not make leases expire.
 */
export async function until(
  world: ManualWorld,
  isDone: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  for (let steps = 0; steps < STEPS_MAX; steps += 1) {
    if (await isDone()) return
    do {
      assert.ok(performance.now() < deadlineMs, 'the databases never became idle')
      await Promise.allSettled(inFlight)
      // The code that waited for a statement may send the next one.
      await turn()
    } while (inFlight.size > 0)
    world.advance(5)
  }
  assert.fail(`the condition did not hold after ${STEPS_MAX} steps of 5 ms`)
}

/** Stops the clock until `work` settles. Use it for database work that `until` does not track. */
export async function trackInFlight<T>(work: Promise<T>): Promise<T> {
  inFlight.add(work)
  try {
    return await work
  } finally {
    inFlight.delete(work)
  }
}

/**
 * Wraps the database so that `until` waits for its statements, except for transactions whose
 * timeout is `HELD_OPEN_TIMEOUT_MS`.
 */
export function trackStatements(database: Database): Database {
  return {
    exclusive: database.exclusive,
    query: (text, params, options) => trackInFlight(database.query(text, params, options)),
    queryAll: (all, options) => trackInFlight(database.queryAll(all, options)),
    transaction: (options, work) => {
      const running = database.transaction(options, work)
      return options.timeoutMs === HELD_OPEN_TIMEOUT_MS ? running : trackInFlight(running)
    },
    close: () => database.close(),
  }
}

/** Creates a schema from a type guard. */
function schemaOf<T>(accepts: (value: unknown) => value is T): Schema<T> {
  return {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (value) =>
        accepts(value) ? { value } : { issues: [{ message: 'not an order', path: ['n'] }] },
    },
  }
}

/** The payload of every test event. */
export interface Step {
  readonly key: string
  readonly n: number
}

function isStep(value: unknown): value is Step {
  return typeof value === 'object' && value !== null && 'n' in value && typeof value.n === 'number'
}

const Step = schemaOf(isStep)

/** The contract of `orders`. */
export const orders = contract('orders', {
  touch: command({ input: voidSchema }),
  placed: event({ payload: Step, orderingKey: (step) => step.key }),
  noted: event({ payload: Step }),
  unsubscribed: event({ payload: Step }),
})

const inventory = contract('inventory', { counted: event({ payload: Step }) })
const mail = contract('mail', {})

const db = sql({ migrations: new URL('file:///nowhere/') })

/** A hook that runs in the consumer's handler. It can throw to make the handler fail. */
export type Consume = (step: Step) => void

/**
 * Builds the system. `inventory` subscribes to `placed` and `noted`, and `mail` to `placed` and
 * `counted`.
 */
export function eventSystem(
  consume: Consume = () => {},
  subscription: SubscriptionOptions = {},
): {
  readonly system: System
  readonly orders: Service
  readonly inventory: Service
} {
  const write = 'insert into seen (key, n) values ($1, $2)'
  const ordersService = service(orders, db, { handlers: { touch: () => {} } })
  const inventoryService = service(inventory, db, {
    handlers: {},
    subscriptions: [
      subscribe(
        orders.placed,
        async ({ tx, event: step, emit }) => {
          await tx.query(write, [step.key, step.n])
          emit.counted(step)
          consume(step)
        },
        subscription,
      ),
      subscribe(orders.noted, async ({ tx, event: step }) => {
        await tx.query(write, ['', step.n])
        consume(step)
      }),
    ],
  })
  const mailService = service(mail, db, {
    handlers: {},
    subscriptions: [subscribe(orders.placed, () => {}), subscribe(inventory.counted, () => {})],
  })
  return {
    system: system('shop', { services: [ordersService, inventoryService, mailService] }),
    orders: ordersService,
    inventory: inventoryService,
  }
}

/** The migrations of both services. */
export const EVENT_MIGRATIONS = [
  { number: 1, name: 'seen', sql: 'create table seen (place serial, key text, n int)' },
]

/** Opens and migrates a database, including the `seen` table that the consumer writes. */
export async function eventDatabase(connections: ConnectionPool): Promise<Database> {
  // The databases run in real time, so their timeouts do too.
  const database = openDatabase(connections, {
    clock: nodeClock,
    timers: nodeTimers,
    random: nodeRandom,
  })
  await migrate(database, EVENT_MIGRATIONS)
  return trackStatements(database)
}

/** Creates a service context that records its telemetry events. */
export function createTestContext(
  running: { readonly service: Service; readonly system: System },
  { world, database }: { readonly world: World; readonly database: Database },
): ServiceContext & { readonly telemetry: TelemetryEvent[] } {
  const telemetry: TelemetryEvent[] = []
  return {
    ...running,
    work: workOf(running.system, running.service),
    world,
    database,
    resolve: (target) => `http://${target}`,
    onTelemetry: (telemetryEvent) => telemetry.push(telemetryEvent),
    outbox: HANDLER_OUTBOX,
    wake: () => {},
    telemetry,
  }
}

/** Builds a request as the network would pass it to the consumer. */
export function incomingRequest(
  body: Uint8Array | string,
  headers: Readonly<Record<string, string>>,
): IncomingRequest {
  const bytes = typeof body === 'string' ? new TextEncoder().encode(body) : body
  return {
    method: 'POST',
    path: '/holdfast/events',
    headers: { 'holdfast-caller': 'orders', ...headers },
    readBody: async () => bytes,
    signal: new AbortController().signal,
  }
}

/** Commits one `orders` transaction that emits each step as the event `name`. */
export async function emitSteps(
  serviceContext: ServiceContext,
  name: 'placed' | 'noted' | 'unsubscribed',
  steps: readonly Step[],
  options?: EmitOptions,
): Promise<void> {
  await executeCommand(serviceContext, { claim: undefined, timeoutMs: 10_000 }, async () => {
    const emitted = createEmitter(orders)
    for (const step of steps) emitted.emit[name]?.(step, options)
    return { status: 200, body: '', events: await emitted.collect(), isRefused: false }
  })
}

/** Empties all tables between tests. */
export async function clear(database: Database): Promise<void> {
  await database.query(
    'truncate hf.outbox, hf.waiting_event, hf.waiting_event_turn, hf.inbox, hf.lease, hf.subscription, seen',
  )
}

/** Counts the undelivered events, in the outbox and on the work queue. */
export async function outboxSize(database: Database): Promise<number> {
  const { rows } = await database.query<{ n: number }>(
    'select ((select count(*) from hf.outbox) + (select count(*) from hf.waiting_event))::int as n',
  )
  return rows[0]?.n ?? 0
}

/** Creates the outbox of a system's `orders` service, for transactions of the test. */
export function outboxIn(declared: System, world: World): OwnOutbox {
  const producer = declared.services.find(({ name }) => name === 'orders') ?? assert.fail()
  return outboxOf(workOf(declared, producer), { world })
}
