/**
 * Helpers that start and stop relays on a real database and record what they deliver.
 */
import assert from 'node:assert/strict'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { HTTP_PUSH } from '../../src/core/model/broker-guarantees.ts'
import type { SubscriptionOptions } from '../../src/core/model/subscription.ts'
import type { Database } from '../../src/core/db/database.ts'
import { queryByIndex } from '../../src/core/db/planner-settings.ts'
import type { Broker } from '../../src/core/events/transport/broker.ts'
import type { Message } from '../../src/core/events/envelope/message.ts'
import { isOutage, toResultKind } from '../../src/core/events/delivery/failures.ts'
import { type EventResult, PartialDeliveryError } from '../../src/core/events/envelope/results.ts'
import {
  type ClaimedEvent,
  moveToQueue,
  WAITING_TABLE,
} from '../../src/core/events/outbox/waiting.ts'
import { deleteAndFetch } from '../../src/core/events/outbox/reader.ts'
import type { StoredEvent } from '../../src/core/events/outbox/stored-event.ts'
import type { Release } from '../../src/core/queue/transitions.ts'
import { type Relay } from '../../src/core/events/relay/relay.ts'
import type { ServiceContext } from '../../src/services/context/service-context.ts'
import {
  eventSystem,
  type ManualWorld,
  manualWorld,
  createTestContext,
  type Step,
  until,
} from './event-world.ts'
import { createServiceRelay } from './service-server.ts'

/** The edge that most tests inspect. */
export const EDGE = 'orders>inventory'

/** The relays of one test. */
export class Relays {
  readonly #database: Database
  readonly #running: { readonly relay: Relay; readonly world: ManualWorld }[] = []

  constructor(database: Database) {
    this.#database = database
  }

  /** Starts a relay for `orders`, as a separate process would. It delivers through `broker`. */
  start(
    broker: Broker,
    world: ManualWorld,
    database: Database = this.#database,
    subscription: SubscriptionOptions = {},
  ): { readonly serviceContext: ReturnType<typeof createTestContext>; readonly relay: Relay } {
    const { system, orders: service } = eventSystem(undefined, subscription)
    let started: Relay | undefined
    const wake: ServiceContext['wake'] = () => started?.wake()
    const serviceContext = { ...createTestContext({ system, service }, { world, database }), wake }
    started = createServiceRelay(serviceContext, broker)
    this.#running.push({ relay: started, world })
    started.start()
    return { serviceContext, relay: started }
  }

  /** Stops all relays. Their clocks advance, because a slot pauses after a failed request. */
  async stop(): Promise<void> {
    const stopping = this.#running.splice(0).map(async ({ relay, world }) => {
      let hasStopped = false
      const stopped = relay.stop().finally(() => (hasStopped = true))
      await Promise.all([stopped, until(world, () => hasStopped)])
    })
    await Promise.all(stopping)
  }

  /** Expires the leases of crashed relays, and makes all pending events due. */
  async expireLeases(): Promise<void> {
    await this.#database.query(
      `update hf.lease set expires_at = 'epoch' where expires_at > clock_timestamp()`,
    )
    await this.#database.query(
      `update hf.waiting_event set wake_at = clock_timestamp() where status = 'running'`,
    )
    await this.makeDue()
  }

  /**
   * Runs a relay for `orders` that takes over from earlier ones. It crashes, as with `kill -9`,
   * shortly after it sends a message that matches `causesCrash`.
   */
  async runUntilCrash(causesCrash: (message: Message) => boolean): Promise<void> {
    await this.expireLeases()
    const world = manualWorld({ float: 0.002 })
    const { database, crash, hasCrashed } = makeCrashable(this.#database)
    const { system, orders: service } = eventSystem()
    const serviceContext = createTestContext({ system, service }, { world, database })
    const broker = recordingBroker((message) => {
      if (!causesCrash(message)) return undefined
      world.timers.after(50, crash)
      return new Promise(() => {})
    })
    // The relay is never stopped, because its process has crashed.
    createServiceRelay(serviceContext, broker).start()
    await until(world, hasCrashed)
  }

  /** Makes every delayed or failed event due now, except for dead letters. */
  async makeDue(): Promise<void> {
    // A due row may be in flight, and the relay sends it again if it changes meanwhile (`isListed`).
    await this.#database.query(
      `with delayed as (update hf.outbox set due_at = clock_timestamp() where due_at > clock_timestamp())
       update hf.waiting_event set wake_at = clock_timestamp() where status = 'scheduled' and wake_at > clock_timestamp()`,
    )
  }
}

/** Wraps the database for a process that can crash. After the crash, no statement is sent. */
function makeCrashable(database: Database): {
  readonly database: Database
  readonly crash: () => void
  readonly hasCrashed: () => boolean
} {
  let hasCrashed = false
  const never = new Promise<never>(() => {})
  return {
    database: {
      ...database,
      query: (...all) => (hasCrashed ? never : database.query(...all)),
      queryAll: (...all) => (hasCrashed ? never : database.queryAll(...all)),
      transaction: (...all) => (hasCrashed ? never : database.transaction(...all)),
    },
    crash: () => {
      hasCrashed = true
    },
    hasCrashed: () => hasCrashed,
  }
}

/**
 * Creates a broker that records every message. `onMessage` can delay the delivery or throw. It handles a
 * batch in order and answers for each event, except that an outage or an unknown error fails the request.
 */
export function recordingBroker(
  onMessage: (message: Message) => Promise<void> | void = () => {},
): Broker & { readonly sent: Message[] } {
  const sent: Message[] = []
  const deliver = async (_: string, message: Message): Promise<void> => {
    sent.push(message)
    await onMessage(message)
  }
  const deliverAll = async (target: string, messages: readonly Message[]): Promise<void> => {
    const results = new Map<string, EventResult>()
    const stoppedKeys = new Set<string>()
    for (const message of messages) {
      if (message.key !== '' && stoppedKeys.has(message.key)) continue
      try {
        await deliver(target, message)
        results.set(message.id, { kind: 'done' })
      } catch (error) {
        if (!isHoldfastError(error) || isOutage(error)) throw error
        results.set(message.id, { kind: toResultKind(error), error })
        stoppedKeys.add(message.key)
      }
    }
    if (stoppedKeys.size === 0) return
    const error = new PartialDeliveryError('HF_HANDLER_FAILED', { detail: 'some events failed' })
    throw Object.assign(error, { results })
  }
  return { guarantees: HTTP_PUSH, sent, deliver, deliverAll }
}

/** Ends an attempt with a dead letter that holds its key. */
export const DEAD: Release = { status: 'parked', error: 'HF_HANDLER_FAILED: no', isFailure: true }

/** Moves the due rows of an edge to the queue. With `release`, the first one of each key has been tried. */
export async function queueOutbox(
  database: Database,
  release?: Release,
  edge = EDGE,
): Promise<void> {
  const group = { edge, partitions: [0, 1, 2, 3] }
  const { messages } = await deleteAndFetch(database, group, { limit: 500, delivered: [] })
  const first = new Map(messages.toReversed().map((each) => [each.key || each.id, each]))
  const endings = release ? [...first.values()].map((event) => ({ event, release })) : []
  await moveToQueue(database, edge, messages, endings)
}

/** Builds an untried event. */
export function storedEvent(id: string, key: string): StoredEvent {
  const headers = { event: 'orders.placed', time: '', traceparent: '' }
  return { id, key, payload: 1, headers, bytes: 1, ageMs: 0 }
}

/** Gives a waiting event to `owner`, as a worker's claim does. */
export async function claimEvent(
  database: Database,
  id: string,
  owner = 'worker',
): Promise<ClaimedEvent> {
  const columns = Object.entries(WAITING_TABLE.claimedColumns).map(
    ([name, sql]) => `${typeof sql === 'string' ? sql : sql[0]} as "${name}"`,
  )
  const { rows } = await queryByIndex<ClaimedEvent>(database, {
    text: `update hf.waiting_event set status = 'running', owner = $3
      from (select wake_at as ready_at from hf.waiting_event where id = hf.inbox_id($1, $2)) as claim
      where (name, tenant, id) = ($1, '', hf.inbox_id($1, $2))
      returning name, owner, account, key, ${columns.join()}`,
    params: [EDGE, id, owner],
  })
  return rows[0] ?? assert.fail(`${id} is not waiting`)
}

/** Returns the steps that were sent on an edge, in order. */
export function sentSteps({ sent }: { readonly sent: readonly Message[] }, edge: string): Step[] {
  // The payloads of these tests are steps.
  return sent.filter((each) => each.edge === edge).map((each) => each.payload as Step)
}

/** Returns steps 1 to `count` of one key. */
export function numberedSteps(key: string, count: number): Step[] {
  return Array.from({ length: count }, (_, index) => ({ key, n: index + 1 }))
}
