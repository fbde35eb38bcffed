/**
 * Manages the leases that allow this process to relay outbox partitions.
 *
 * Invariants:
 *   U1. By the database clock, at most one process holds a partition. The holder treats its lease
 *       as expired earlier than the database does (L2 in `lease.ts`).
 *   U2. A dispatch never continues under a new lease. It stops when the fencing token changes, even
 *       if the same process has reacquired the partition.
 *   U3. A relay that cannot reach a consumer does not prevent other relays from trying. It releases
 *       the edge during any backoff that is longer than a lease. Backoff delays grow, so an outage
 *       that affects all relays causes little lease contention.
 *   U4. A relay that takes over an expired lease stays in crash-recovery mode for
 *       CRASH_RECOVERY_MS, because a poison message may have crashed the previous holder.
 */
import { Deadline } from '../../time/index.ts'
import { type Lease, type LeaseStore, createLeaseStore } from '../../coordination/index.ts'
import { uuid } from '../../world/index.ts'
import type { ServiceContext } from '../../context/index.ts'
import type { Partition } from '../../outbox/index.ts'

/**
 * The lifetime of a lease without renewal, which is also the longest interruption after a relay
 * crashes.
 */
export const LEASE_MS = 5_000

const RENEW_INTERVAL_MS = LEASE_MS / 3

/**
 * This exceeds the longest retry backoff, so that a failed message is retried while crash recovery
 * is still active.
 */
const CRASH_RECOVERY_MS = 60_000

/** The leases of one relay. */
export class PartitionLeases {
  readonly #serviceContext: ServiceContext
  readonly #leases: LeaseStore
  #partitions: readonly Partition[]
  #nextRenewal: Deadline
  #held: ReadonlyMap<string, Lease> = new Map()
  #timeline = 0n
  #crashRecoveryUntil: Deadline

  constructor(serviceContext: ServiceContext, partitions: readonly Partition[]) {
    const { clock, random } = serviceContext.world
    this.#serviceContext = serviceContext
    this.#partitions = partitions
    this.#nextRenewal = Deadline.in(clock, 0)
    this.#crashRecoveryUntil = Deadline.in(clock, 0)
    this.#leases = createLeaseStore({
      database: serviceContext.database,
      clock,
      holder: uuid(random, clock.wallMs()),
      ttlMs: LEASE_MS,
    })
  }

  /** Adds partitions to acquire, starting with the next renewal. */
  add(partitions: readonly Partition[]): void {
    this.#partitions = [...this.#partitions, ...partitions]
  }

  /** True once a third of the lease time has passed since the last attempt to renew. */
  get isRenewalDue(): boolean {
    return this.#nextRenewal.hasPassed()
  }

  /** Releases the partitions that are not wanted, renews the others and acquires the free ones. */
  async renew(isWanted: (partition: Partition) => boolean): Promise<void> {
    this.#nextRenewal = Deadline.in(this.#serviceContext.world.clock, RENEW_INTERVAL_MS)
    const wanted = new Set(this.#partitions.filter(isWanted).map(leaseNameOf))
    await this.#releaseLeases([...this.#held.values()].filter(({ name }) => !wanted.has(name)))
    this.#updateHeld(await this.#leases.acquire([...wanted]))
  }

  /**
   * The database timeline, taken from the high bits of the fencing tokens. It increases after a
   * failover (L5 in `lease.ts`).
   */
  get timeline(): bigint {
    return this.#timeline
  }

  /**
   * True while a message that crashed the previous holder may be retried (V5 in `dispatcher.ts`).
   */
  get isRecoveringFromCrash(): boolean {
    return !this.#crashRecoveryUntil.hasPassed()
  }

  /** Returns the partitions that are currently held. */
  held(): readonly Partition[] {
    return this.#partitions.filter((each) => this.tokenOf(each) !== undefined)
  }

  /**
   * Returns the fencing token of a partition, or `undefined` if its lease is not held or may have
   * expired.
   */
  tokenOf(partition: Partition): bigint | undefined {
    const lease = this.#held.get(leaseNameOf(partition))
    return lease === undefined || lease.deadline.hasPassed() ? undefined : lease.token
  }

  /** Releases all leases. */
  async release(): Promise<void> {
    await this.#releaseLeases([...this.#held.values()])
  }

  /** Drops the leases locally before releasing them in the database. */
  async #releaseLeases(leases: readonly Lease[]): Promise<void> {
    const names = new Set(leases.map(({ name }) => name))
    this.#held = new Map([...this.#held].filter(([name]) => !names.has(name)))
    await this.#leases.release(leases)
    for (const { name } of leases) this.#reportChange(name, 'released')
  }

  #updateHeld(leases: readonly Lease[]): void {
    const before = this.#held
    if (leases.some(({ isInherited }) => isInherited))
      this.#crashRecoveryUntil = Deadline.in(this.#serviceContext.world.clock, CRASH_RECOVERY_MS)
    this.#held = new Map(leases.map((each) => [each.name, each]))
    for (const each of before.values()) {
      if (each.token !== this.#held.get(each.name)?.token) this.#reportChange(each.name, 'lost')
    }
    for (const each of leases) {
      if (each.token !== before.get(each.name)?.token) this.#reportChange(each.name, 'acquired')
      const timeline = each.token >> 32n
      if (timeline > this.#timeline) this.#timeline = timeline
    }
  }

  #reportChange(name: string, change: 'acquired' | 'lost' | 'released'): void {
    this.#serviceContext.onTelemetry({
      type: 'lease',
      service: this.#serviceContext.service.name,
      name,
      change,
    })
  }
}

function leaseNameOf({ edge, partition }: Partition): string {
  return `relay:${edge}:${partition}`
}
