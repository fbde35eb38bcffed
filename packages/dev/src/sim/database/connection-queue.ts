/**
 * A FIFO queue of sessions that are waiting for a connection to a simulated server, each with its
 * own timeout.
 */
import type { Scheduler } from '../kernel/scheduler.ts'
import type { Incarnation } from '../kernel/process.ts'
import type { Session } from './session.ts'

interface Waiter {
  readonly session: Session
  readonly cancelTimeout: () => void
}

/** The connection queue of one server. */
export class ConnectionQueue {
  readonly #scheduler: Scheduler
  readonly #server: string
  #waiters: readonly Waiter[] = []

  constructor(scheduler: Scheduler, server: string) {
    this.#scheduler = scheduler
    this.#server = server
  }

  /** The waiting sessions. */
  get sessions(): readonly Session[] {
    return this.#waiters.map(({ session }) => session)
  }

  /** Adds a session to the queue. After `waitMsMax`, it is removed and `onTimeout` is called. */
  enqueue(session: Session, waitMsMax: number, onTimeout: () => void): void {
    const cancelTimeout = this.#scheduler.at({
      afterUs: waitMsMax * 1_000,
      actor: session.client,
      label: `acquire timeout ${this.#server}`,
      run: () => {
        this.#waiters = this.#waiters.filter((each) => each.session !== session)
        onTimeout()
      },
    })
    this.#waiters = [...this.#waiters, { session, cancelTimeout }]
  }

  /** Removes and returns the session that has waited longest. */
  dequeue(): Session | undefined {
    const [first, ...others] = this.#waiters
    first?.cancelTimeout()
    this.#waiters = others
    return first?.session
  }

  /** Removes the sessions of a crashed process. */
  onCrash(client: Incarnation): void {
    this.#waiters = this.#waiters.filter(({ session }) => session.client !== client)
  }
}
