/**
 * Relays in the hand of a test: started over a real database, ended together, delivering to whoever
 * the test says.
 */
import { HTTP_PUSH } from '../../packages/holdfast/src/model/index.ts'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import type { Broker } from '../../packages/holdfast/src/messaging/broker/broker.ts'
import type { Message } from '../../packages/holdfast/src/messaging/envelope/message.ts'
import { type Relay, relay } from '../../packages/holdfast/src/messaging/relay/relay.ts'
import type { Site } from '../../packages/holdfast/src/context/service-context.ts'
import {
  eventSystem,
  type ManualWorld,
  manualWorld,
  siteOf,
  type Step,
  until,
} from './event-world.ts'

/** The edge that most tests look at. */
export const EDGE = 'orders>inventory'

/** The relays of one test. */
export class Relays {
  readonly #database: Database
  readonly #running: Relay[] = []

  constructor(database: Database) {
    this.#database = database
  }

  /** Orders with a relay of its own process, which delivers over `broker`. */
  start(
    broker: Broker,
    world: ManualWorld,
    database: Database = this.#database,
  ): { readonly site: ReturnType<typeof siteOf>; readonly relay: Relay } {
    const { system, orders: service } = eventSystem()
    let started: Relay | undefined
    const wake: Site['wake'] = () => started?.wake()
    const site = { ...siteOf({ system, service }, { world, database }), wake }
    started = relay(site, broker)
    this.#running.push(started)
    started.start()
    return { site, relay: started }
  }

  /** Ends all of them. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.splice(0).map((each) => each.stop()))
  }

  /**
   * Orders with a relay in a process that dies, as with `kill -9`, a moment after it was given what `kills` it. The
   * leases of whoever died before have expired, and what waits is due.
   */
  async liveUntil(kills: (message: Message) => boolean): Promise<void> {
    await this.#database.query(
      `update hf.lease set expires_at = 'epoch' where expires_at > clock_timestamp()`,
    )
    await this.makeDue()
    const world = manualWorld({ float: 0.002 })
    const { database, die, isDead } = mortal(this.#database)
    const { system, orders: service } = eventSystem()
    const site = siteOf({ system, service }, { world, database })
    const broker = recorder((message) => {
      if (!kills(message)) return undefined
      world.timers.after(50, die)
      return new Promise(() => {})
    })
    // Never stopped: nobody is there any more who could be.
    relay(site, broker).start()
    await until(world, isDead)
  }

  /** Ends every wait but that of the dead. */
  async makeDue(): Promise<void> {
    await this.#database.query(
      `update hf.outbox set due_at = clock_timestamp() where due_at < 'infinity'`,
    )
  }
}

/** The database as a process sees it that dies: from then on, no statement is sent. */
function mortal(database: Database): {
  readonly database: Database
  readonly die: () => void
  readonly isDead: () => boolean
} {
  let isDead = false
  const never = new Promise<never>(() => {})
  return {
    database: {
      ...database,
      query: (...all) => (isDead ? never : database.query(...all)),
      queryAll: (...all) => (isDead ? never : database.queryAll(...all)),
      transaction: (...all) => (isDead ? never : database.transaction(...all)),
    },
    die: () => {
      isDead = true
    },
    isDead: () => isDead,
  }
}

/** A broker that keeps what it was given; `receives` may wait or throw. */
export function recorder(
  receives: (message: Message) => Promise<void> | void = () => {},
): Broker & { readonly sent: Message[] } {
  const sent: Message[] = []
  return {
    promises: HTTP_PUSH,
    sent,
    deliver: async (_, message) => {
      sent.push(message)
      await receives(message)
    },
  }
}

/** What was sent over the edge, in order. */
export function steps({ sent }: { readonly sent: readonly Message[] }, edge: string): Step[] {
  // The payloads of these tests are steps.
  return sent.filter((each) => each.edge === edge).map((each) => each.payload as Step)
}

/** Steps 1 to `many` of one key. */
export function counted(key: string, many: number): Step[] {
  return Array.from({ length: many }, (_, index) => ({ key, n: index + 1 }))
}
