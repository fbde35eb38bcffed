/**
 * Helpers that start and stop relays on a real database and record what they deliver.
 */
import { HTTP_PUSH } from '../../packages/holdfast/src/model/index.ts'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import type { Broker } from '../../packages/holdfast/src/events/broker/broker.ts'
import type { Message } from '../../packages/holdfast/src/events/envelope/message.ts'
import { type Relay, createRelay } from '../../packages/holdfast/src/events/relay/relay.ts'
import type { ServiceContext } from '../../packages/holdfast/src/execution/context/service-context.ts'
import {
  eventSystem,
  type ManualWorld,
  manualWorld,
  createTestContext,
  type Step,
  until,
} from './event-world.ts'

/** The edge that most tests inspect. */
export const EDGE = 'orders>inventory'

/** The relays of one test. */
export class Relays {
  readonly #database: Database
  readonly #running: Relay[] = []

  constructor(database: Database) {
    this.#database = database
  }

  /** Starts a relay for `orders`, as a separate process would. It delivers through `broker`. */
  start(
    broker: Broker,
    world: ManualWorld,
    database: Database = this.#database,
  ): { readonly serviceContext: ReturnType<typeof createTestContext>; readonly relay: Relay } {
    const { system, orders: service } = eventSystem()
    let started: Relay | undefined
    const wake: ServiceContext['wake'] = () => started?.wake()
    const serviceContext = { ...createTestContext({ system, service }, { world, database }), wake }
    started = createRelay(serviceContext, broker)
    this.#running.push(started)
    started.start()
    return { serviceContext, relay: started }
  }

  /** Stops all relays. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.splice(0).map((each) => each.stop()))
  }

  /**
   * Runs a relay for `orders` that crashes, as with `kill -9`, shortly after it sends a message
   * that matches `causesCrash`. First expires the leases of earlier relays and makes all pending
   * events due.
   */
  async runUntilCrash(causesCrash: (message: Message) => boolean): Promise<void> {
    await this.#database.query(
      `update hf.lease set expires_at = 'epoch' where expires_at > clock_timestamp()`,
    )
    await this.makeDue()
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
    createRelay(serviceContext, broker).start()
    await until(world, hasCrashed)
  }

  /** Makes every delayed or failed event due now, except for dead letters. */
  async makeDue(): Promise<void> {
    // A due row may be in flight, and the relay sends it again if it changes meanwhile (`isListed`).
    await this.#database.query(
      `update hf.outbox set due_at = clock_timestamp() where due_at > clock_timestamp() and due_at < 'infinity'`,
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

/** Creates a broker that records every message. `onMessage` can delay the delivery or throw. */
export function recordingBroker(
  onMessage: (message: Message) => Promise<void> | void = () => {},
): Broker & { readonly sent: Message[] } {
  const sent: Message[] = []
  return {
    guarantees: HTTP_PUSH,
    sent,
    deliver: async (_, message) => {
      sent.push(message)
      await onMessage(message)
    },
  }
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
