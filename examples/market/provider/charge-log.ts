/**
 * The provider's charge log: the charge and the number of requests for each idempotency key.
 *
 * The log is append-only so that tests can audit it. It grows by about 30 MB per day in the demo.
 *
 * Invariants:
 *   K1. An entry is durable before it is applied in memory, and therefore before any caller sees
 *       it.
 *   K2. Replaying the entries restores the in-memory state, so a crash loses nothing.
 */

/** A successful or declined charge. */
export interface Charge {
  readonly chargeId: string
  readonly orderId: string
  readonly cents: number
  readonly status: 'charged' | 'declined'
}

/** One request with this key, and the charge that it created, if any. */
export interface LogEntry {
  readonly key: string
  readonly charge?: Charge
}

/** An item in the response of `GET /charges`. */
export interface ListedCharge extends Charge {
  readonly key: string
  /**
   * The number of requests with this key. Repeated requests are normal; two charges for one order
   * are not.
   */
  readonly requests: number
}

export class ChargeLog {
  readonly #charges = new Map<string, Charge>()
  readonly #requests = new Map<string, number>()
  readonly #append: (entry: LogEntry) => void

  /**
   * Restores the log from `existing` entries. `append` must not return until the entry is durable.
   */
  constructor(existing: Iterable<LogEntry>, append: (entry: LogEntry) => void) {
    for (const entry of existing) this.#apply(entry)
    this.#append = append
  }

  /** Returns the charge for this key, if there is one. */
  find(key: string): Charge | undefined {
    return this.#charges.get(key)
  }

  write(entry: LogEntry): void {
    this.#append(entry)
    this.#apply(entry)
  }

  list(): ListedCharge[] {
    return Array.from(this.#charges, ([key, charge]) => {
      return { ...charge, key, requests: this.#requests.get(key) ?? 0 }
    })
  }

  #apply({ key, charge }: LogEntry): void {
    this.#requests.set(key, (this.#requests.get(key) ?? 0) + 1)
    if (charge !== undefined) this.#charges.set(key, charge)
  }
}
