/**
 * Who waits for a connection of a simulated server: first come, first served, and each for as long as he
 * has time.
 */
import type { Schedule } from '../time/scheduler.ts'
import type { Incarnation } from '../process/process.ts'
import type { Session } from './session.ts'

interface Waiting {
  readonly session: Session
  readonly stopWaiting: () => void
}

/** The waiting line of one server. */
export class Lobby {
  readonly #schedule: Schedule
  readonly #server: string
  #waiting: readonly Waiting[] = []

  constructor(schedule: Schedule, server: string) {
    this.#schedule = schedule
    this.#server = server
  }

  /** Those who wait. */
  get sessions(): readonly Session[] {
    return this.#waiting.map(({ session }) => session)
  }

  /** Waits until it is the session's turn; after `waitMsMax` it leaves, and `gaveUp` is called. */
  enter(session: Session, waitMsMax: number, gaveUp: () => void): void {
    const stopWaiting = this.#schedule.at({
      afterUs: waitMsMax * 1_000,
      actor: session.client,
      label: `acquire timeout ${this.#server}`,
      run: () => {
        this.#waiting = this.#waiting.filter((each) => each.session !== session)
        gaveUp()
      },
    })
    this.#waiting = [...this.#waiting, { session, stopWaiting }]
  }

  /** Takes out who came first. */
  next(): Session | undefined {
    const [first, ...others] = this.#waiting
    first?.stopWaiting()
    this.#waiting = others
    return first?.session
  }

  /** A process died, and waits for nothing any more. */
  died(client: Incarnation): void {
    this.#waiting = this.#waiting.filter(({ session }) => session.client !== client)
  }
}
