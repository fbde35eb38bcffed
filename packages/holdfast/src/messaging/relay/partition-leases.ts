/**
 * The partitions that this process may relay, and for how long it may believe so.
 *
 * Invariants:
 *   U1. At most one process has a partition by the database's clock; a process believes it for less
 *       long than that (`#lease`, L2).
 *   U2. A tenure that was lost is not continued by its successor: whoever began to send under one
 *       token stops when the token changes, even if the same process got the partition again.
 *   U3. Who cannot reach a consumer keeps nobody from it: in each pause that is longer than a lease, the
 *       edge is anybody's. The pauses grow, so an outage for all makes no quarrel about leases.
 *   U4. Who takes over from a process that has died is wary for WARY_MS: it may have died of a message.
 */
import { Deadline } from '../../time/index.ts'
import { type Lease, type LeaseStore, databaseLeases } from '../../coordination/index.ts'
import { uuid } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import type { Partition } from '../../outbox/index.ts'

/** A lease lives this long without renewal: the longest pause after a relay crashed. */
export const LEASE_MS = 5_000

const RENEW_MS = LEASE_MS / 3

/** Longer than the longest delay of a message that has failed, in ms: so it comes while one is still wary. */
const WARY_MS = 60_000

/** The leases of one relay. */
export class Tenure {
  readonly #site: Site
  readonly #leases: LeaseStore
  #partitions: readonly Partition[]
  #renewal: Deadline
  #held: ReadonlyMap<string, Lease> = new Map()
  #timeline = 0n
  #wary: Deadline

  constructor(site: Site, partitions: readonly Partition[]) {
    const { clock, random } = site.world
    this.#site = site
    this.#partitions = partitions
    this.#renewal = Deadline.in(clock, 0)
    this.#wary = Deadline.in(clock, 0)
    this.#leases = databaseLeases({
      database: site.database,
      clock,
      holder: uuid(random, clock.wallMs()),
      ttlMs: LEASE_MS,
    })
  }

  /** From the next renewal on, it is after these, too. */
  add(partitions: readonly Partition[]): void {
    this.#partitions = [...this.#partitions, ...partitions]
  }

  /** True once a third of the lease time has passed since the last attempt to renew. */
  get isRenewalDue(): boolean {
    return this.#renewal.hasPassed()
  }

  /** Releases the partitions that are not wanted, renews the others and takes the free ones. */
  async renew(isWanted: (partition: Partition) => boolean): Promise<void> {
    this.#renewal = Deadline.in(this.#site.world.clock, RENEW_MS)
    const wanted = new Set(this.#partitions.filter(isWanted).map(nameOf))
    await this.#giveBack([...this.#held.values()].filter(({ name }) => !wanted.has(name)))
    this.#hold(await this.#leases.acquire([...wanted]))
  }

  /** Grows when another server has taken over: tokens begin with it (L5 of `lease.ts`). */
  get timeline(): bigint {
    return this.#timeline
  }

  /** True while what the one before has died of may be under way again (V5 of `dispatcher.ts`). */
  get isWary(): boolean {
    return !this.#wary.hasPassed()
  }

  /** The partitions that are held at this moment. */
  held(): readonly Partition[] {
    return this.#partitions.filter((each) => this.tokenOf(each) !== undefined)
  }

  /** The token under which a partition is held; `undefined` if it is not, or not for sure. */
  tokenOf(partition: Partition): bigint | undefined {
    const lease = this.#held.get(nameOf(partition))
    return lease === undefined || lease.deadline.hasPassed() ? undefined : lease.token
  }

  /** Gives everything back. */
  async release(): Promise<void> {
    await this.#giveBack([...this.#held.values()])
  }

  /** Stops believing first. */
  async #giveBack(leases: readonly Lease[]): Promise<void> {
    const names = new Set(leases.map(({ name }) => name))
    this.#held = new Map([...this.#held].filter(([name]) => !names.has(name)))
    await this.#leases.release(leases)
    for (const { name } of leases) this.#state(name, 'released')
  }

  #hold(leases: readonly Lease[]): void {
    const before = this.#held
    if (leases.some(({ isInherited }) => isInherited))
      this.#wary = Deadline.in(this.#site.world.clock, WARY_MS)
    this.#held = new Map(leases.map((each) => [each.name, each]))
    for (const each of before.values()) {
      if (each.token !== this.#held.get(each.name)?.token) this.#state(each.name, 'lost')
    }
    for (const each of leases) {
      if (each.token !== before.get(each.name)?.token) this.#state(each.name, 'acquired')
      const timeline = each.token >> 32n
      if (timeline > this.#timeline) this.#timeline = timeline
    }
  }

  #state(name: string, change: 'acquired' | 'lost' | 'released'): void {
    this.#site.observe({ fact: 'lease', service: this.#site.service.name, name, change })
  }
}

function nameOf({ edge, part }: Partition): string {
  return `relay:${edge}:${part}`
}
