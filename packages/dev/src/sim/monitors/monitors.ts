/**
 * The ledger of a world: rules that hold on every arrow, whatever the user's checks say.
 *
 * Promise: what the policies of `edge` claim about load, time and effect is checked from outside, in every
 * simulation, and a breach is told in a sentence that names the arrow.
 *
 * Intuition: an accountant who reads the post. Messages carry deadline, attempt, call id and key anyway, so
 * nobody has to be asked, and nothing behaves otherwise because it is watched.
 *
 * Invariants:
 *   G1. Monitors draw no chance, set no timer and change no message.
 *   G2. Each monitor errs in favour of the arrow: a breach is one, whatever the faults were.
 */
import type { System, Fact, WireResponse } from 'holdfast/internal'
import { Deadlines } from './deadlines.ts'
import { Effects } from './idempotency.ts'
import { Retries } from './retry-budget.ts'
import type { Breach, Monitor, Party, Sight } from './observed-message.ts'

/** All monitors of one world. */
export class Ledger implements Monitor {
  readonly #deadlines: Deadlines
  readonly #retries: Retries
  readonly #effects: Effects
  readonly #breached: (breach: Breach) => void

  constructor(options: {
    readonly system: System
    readonly older: System | undefined
    /** The time of the world, not that of any clock in it. */
    readonly nowMs: () => number
    readonly breached: (breach: Breach) => void
  }) {
    const { system, older, nowMs } = options
    const systems = older === undefined ? [system] : [system, older]
    this.#deadlines = new Deadlines(systems)
    this.#retries = new Retries(systems)
    this.#effects = new Effects(system, nowMs)
    this.#breached = options.breached
  }

  sent(sight: Sight): undefined {
    this.#tell(this.#deadlines.sent(sight) ?? this.#retries.sent(sight))
  }

  served(sight: Sight, by: Party): void {
    this.#deadlines.served(sight, by)
    this.#effects.served(sight)
  }

  answered(sight: Sight, answer: WireResponse): undefined {
    this.#tell(this.#effects.answered(sight, answer))
  }

  ended(sight: Sight, how: WireResponse | string): void {
    this.#retries.ended(sight, how)
  }

  heard(fact: Fact): undefined {
    this.#tell(this.#effects.heard(fact))
  }

  /** A service's database went back in time. */
  forget(service: string): void {
    this.#effects.forget(service)
  }

  #tell(breach: Breach | undefined): void {
    if (breach !== undefined) this.#breached(breach)
  }
}
