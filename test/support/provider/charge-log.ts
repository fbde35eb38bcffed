/**
 * The provider's charge log: the charge and the number of requests for each idempotency key.
 *
 * The log is append-only so that tests can audit it.
 *
 * Invariants:
 *   entries-are-durable-first: An entry is durable before it is applied in memory, and therefore before any caller sees
 *     it.
 *   replay-restores-the-charges: Replaying the entries restores the in-memory state, so a crash loses nothing.
 */

/** A charge. While it is `authorized`, the amount is on hold on the customer's card. */
export interface Charge {
  readonly chargeId: string
  readonly orderId: string
  readonly cents: number
  readonly status: 'authorized' | 'declined' | 'captured' | 'voided'
}

/** A request to authorize with this key, or a change to the key's charge. */
export interface LogEntry {
  readonly key: string
  readonly charge?: Charge
}

/** An item in the response of `GET /charges`. */
export interface ListedCharge extends Charge {
  readonly key: string
  /**
   * The number of requests to authorize with this key. Repeated requests are normal; two charges for one order
   * are not.
   */
  readonly requests: number
}

export class ChargeLog {
  readonly #charges = new Map<string, Charge>()
  readonly #requests = new Map<string, number>()
  readonly #keysByChargeId = new Map<string, string>()
  readonly #captured: Charge[] = []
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

  /** Returns the key of the request that created this charge. */
  keyOf(chargeId: string): string | undefined {
    return this.#keysByChargeId.get(chargeId)
  }

  /** Returns the captured charges, in the order of their capture. */
  captured(): readonly Charge[] {
    return this.#captured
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
    const isChange = charge !== undefined && this.#charges.has(key)
    if (!isChange) this.#requests.set(key, (this.#requests.get(key) ?? 0) + 1)
    if (charge === undefined) return
    this.#charges.set(key, charge)
    this.#keysByChargeId.set(charge.chargeId, key)
    if (charge.status === 'captured') this.#captured.push(charge)
  }
}
