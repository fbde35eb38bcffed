/**
 * Manages the leases that allow this process to relay outbox partitions.
 *
 * Invariants:
 *   one-holder-per-partition: By the database clock, at most one process holds a partition. The holder treats its lease
 *     as expired earlier than the database does (holder-stops-before-expiry in `lease.ts`).
 *   dispatch-ends-with-its-lease: A dispatch never continues under a new lease. It stops when the fencing token
 *     changes, even if the same process has reacquired the partition.
 *   failing-relay-releases-the-edge: A relay that cannot reach a consumer does not prevent other relays from trying. It
 *     releases the edge during any backoff that is longer than a lease. Backoff delays grow, so an outage that affects
 *     all relays causes little lease contention.
 *   lease-takeovers-are-remembered: A relay remembers that it has taken over an expired lease, because an event may
 *     have crashed the previous holder.
 */
import { createLeaseStore } from '../../db/leases/lease.ts'
import { HeldLeases } from '../../db/leases/held-leases.ts'
import { uuid } from '../../base/world/random.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Partition } from '../outbox/partition.ts'

/**
 * The lifetime of a lease without renewal, which is also the longest interruption after a relay
 * crashes.
 */
export const LEASE_MS = 5_000

/** The leases of one relay. */
export class PartitionLeases {
  readonly #leases: HeldLeases
  readonly #partitions: readonly Partition[]
  #timeline = 0n
  readonly #inherited = new Set<string>()

  constructor(runtime: Runtime, partitions: readonly Partition[]) {
    const { clock, random } = runtime.world
    this.#partitions = partitions
    const store = createLeaseStore({
      database: runtime.database,
      clock,
      holder: uuid(random, clock.wallMs()),
      ttlMs: LEASE_MS,
    })
    this.#leases = new HeldLeases({
      store,
      clock,
      ttlMs: LEASE_MS,
      onChange: (name, change) =>
        runtime.onTelemetry({
          type: 'lease',
          service: runtime.work.name,
          name,
          change,
        }),
    })
  }

  /** True once a third of the lease time has passed since the last attempt to renew. */
  get isRenewalDue(): boolean {
    return this.#leases.nextRenewal.hasPassed()
  }

  /** Releases the partitions that are not wanted, renews the others and acquires the free ones. */
  async renew(isWanted: (partition: Partition) => boolean): Promise<void> {
    const wanted = new Set(this.#partitions.filter(isWanted).map(leaseNameOf))
    // The state is updated in the same turn as the leases, before any dispatch can use them.
    await this.#leases.renew(wanted, (leases) => {
      for (const { name, token, isInherited } of leases) {
        if (isInherited) this.#inherited.add(name)
        const timeline = token >> 32n
        if (timeline > this.#timeline) this.#timeline = timeline
      }
    })
  }

  /**
   * The database timeline, taken from the high bits of the fencing tokens. It increases after a
   * failover (failover-never-reissues-tokens in `lease.ts`).
   */
  get timeline(): bigint {
    return this.#timeline
  }

  /** Returns true once after any of the partitions was taken over (lease-takeovers-are-remembered). */
  takeInherited(partitions: readonly Partition[]): boolean {
    return partitions.filter((each) => this.#inherited.delete(leaseNameOf(each))).length > 0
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
    return this.#leases.get(leaseNameOf(partition))?.token
  }

  /** Releases all leases. */
  async release(): Promise<void> {
    await this.#leases.release()
  }
}

function leaseNameOf({ edge, partition }: Partition): string {
  return `relay:${edge}:${partition}`
}
