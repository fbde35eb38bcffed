/**
 * The lifecycle of one holder's leases: when to renew them, which ones are still valid, and what
 * has changed. The relay and leader election both use it.
 */
import { Deadline } from '../../base/time/deadline.ts'
import type { Clock } from '../../base/world/world.ts'
import type { Lease, LeaseStore } from './lease.ts'

/** A holder renews this often per TTL, so that one failed renewal does not cost it the lease. */
export const RENEWALS_PER_TTL = 3

/** What happened to a lease. */
export type LeaseChange = 'acquired' | 'lost' | 'released'

/** The dependencies of `HeldLeases`. */
export interface HeldLeasesOptions {
  readonly store: LeaseStore
  readonly clock: Clock
  /** The TTL with which the store grants leases, in ms. */
  readonly ttlMs: number
  readonly onChange?: (name: string, change: LeaseChange) => void
}

/** The leases that one holder has. */
export class HeldLeases {
  readonly #options: HeldLeasesOptions
  #nextRenewal: Deadline
  #held: ReadonlyMap<string, Lease> = new Map()

  constructor(options: HeldLeasesOptions) {
    this.#options = options
    this.#nextRenewal = Deadline.in(options.clock, 0)
  }

  /** A third of the TTL after the last attempt to renew began. */
  get nextRenewal(): Deadline {
    return this.#nextRenewal
  }

  /**
   * Releases the leases that are not wanted, renews the others and acquires the free ones.
   * `onGranted` receives the leases that are now held, before `get` returns them.
   */
  async renew(
    wanted: ReadonlySet<string>,
    onGranted?: (leases: readonly Lease[]) => void,
  ): Promise<void> {
    const { store, clock, ttlMs } = this.#options
    this.#nextRenewal = Deadline.in(clock, ttlMs / RENEWALS_PER_TTL)
    await this.#releaseLeases([...this.#held.values()].filter(({ name }) => !wanted.has(name)))
    const leases = await store.acquire([...wanted])
    onGranted?.(leases)
    this.#updateHeld(leases)
  }

  /** Returns a lease, or `undefined` if it is not held or may have expired. */
  get(name: string): Lease | undefined {
    const lease = this.#held.get(name)
    return lease === undefined || lease.deadline.hasPassed() ? undefined : lease
  }

  /** Releases all leases. The next renewal is then due at once. */
  async release(): Promise<void> {
    this.#nextRenewal = Deadline.in(this.#options.clock, 0)
    await this.#releaseLeases([...this.#held.values()])
  }

  /** Drops the leases locally before releasing them in the store. */
  async #releaseLeases(leases: readonly Lease[]): Promise<void> {
    const names = new Set(leases.map(({ name }) => name))
    this.#held = new Map([...this.#held].filter(([name]) => !names.has(name)))
    await this.#options.store.release(leases)
    for (const { name } of leases) this.#options.onChange?.(name, 'released')
  }

  #updateHeld(leases: readonly Lease[]): void {
    const { onChange } = this.#options
    const before = this.#held
    this.#held = new Map(leases.map((each) => [each.name, each]))
    for (const { name, token } of before.values()) {
      if (token !== this.#held.get(name)?.token) onChange?.(name, 'lost')
    }
    for (const { name, token } of leases) {
      if (token !== before.get(name)?.token) onChange?.(name, 'acquired')
    }
  }
}
