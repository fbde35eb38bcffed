/**
 * What one worker knows about the ready jobs of one name. It does no I/O.
 *
 * A lane is the ready jobs with one tenant, rank and key, oldest first. The worker remembers where each
 * lane begins. A claim therefore reads neither the backlog of a key that is at its limit, nor the dead
 * index entries that an old snapshot keeps. The knowledge is only a hint: each sweep lists all again.
 *
 * Invariants:
 *   L1. Tenants take turns, and so do the lanes of a tenant's lowest rank.
 *   L2. Memory is bounded. If there are more tenants or lanes, they are listed in pages, and those that
 *       have had their turn make room. One tenant's lanes never displace another tenant.
 */

/** The size of one page of tenants, or of one tenant's lanes. Twice as many are kept. */
export const PAGE_SIZE = 100

/** The ready jobs with one tenant, rank and key. */
export interface Lane {
  readonly tenant: string
  readonly rank: number
  readonly key: string
  /** None of them has an earlier `wake_at`, in ms since the Unix epoch. */
  readonly fromMs: number
}

/** The lane after which a listing continues. */
export type LaneCursor = Pick<Lane, 'tenant' | 'rank' | 'key'>

interface KnownLane extends Lane {
  /** The monotonic time before which a claim would be in vain. */
  blockedUntilMs: number
}

interface Tenant {
  /** In the order of their turns. */
  readonly lanes: Map<string, KnownLane>
  /** Set while the tenant may have lanes that are not known. */
  cursor: LaneCursor | undefined
}

const idOf = ({ rank, key }: LaneCursor): string => `${rank}/${key}`
const startOf = (tenant: string): LaneCursor => ({ tenant, rank: -1_000, key: '' })

/** The lanes of one name. */
export class Lanes {
  /** In the order of their turns. */
  readonly #tenants = new Map<string, Tenant>()
  /** The lowest tenant that has not been listed, unless all have. */
  #nextTenant: string | undefined

  /** Starts to list everything again, unless a listing is in progress. */
  relist(): void {
    this.#nextTenant ??= ''
  }

  /** The tenant from which to list a page, if one is due and there is room for it. */
  get tenantsToList(): string | undefined {
    return this.#tenants.size <= PAGE_SIZE ? this.#nextTenant : undefined
  }

  addTenants(page: readonly string[]): void {
    for (const name of page) this.#tenant(name).cursor ??= startOf(name)
    this.#nextTenant = page.length < PAGE_SIZE ? undefined : page.at(-1)
  }

  /** The pages of lanes that are due, and for which there is room. */
  get lanesToList(): LaneCursor[] {
    return [...this.#tenants.values()].flatMap(({ lanes, cursor }) =>
      cursor !== undefined && lanes.size <= PAGE_SIZE ? cursor : [],
    )
  }

  addPage(tenant: string, page: readonly Lane[]): void {
    for (const lane of page) this.add(lane)
    this.#tenant(tenant).cursor = page.length < PAGE_SIZE ? undefined : page.at(-1)
    this.#forgetIfEmpty(tenant)
  }

  /** Records that a lane has a ready job. */
  add(lane: Lane): void {
    if (!this.#tenants.has(lane.tenant) && this.#tenants.size >= 2 * PAGE_SIZE) return this.relist()
    const tenant = this.#tenant(lane.tenant)
    const { fromMs = Infinity, blockedUntilMs = -Infinity } = tenant.lanes.get(idOf(lane)) ?? {}
    tenant.lanes.set(idOf(lane), { ...lane, fromMs: Math.min(fromMs, lane.fromMs), blockedUntilMs })
    if (tenant.lanes.size <= 2 * PAGE_SIZE) return
    const last = [...tenant.lanes.values()].reduce((one, other) =>
      one.rank > other.rank ? one : other,
    )
    tenant.lanes.delete(idOf(last))
    if (last.rank < (tenant.cursor?.rank ?? Infinity)) tenant.cursor = startOf(lane.tenant)
  }

  /** Returns about `count` lanes whose turn it is (L1). What cannot have a turn makes room (L2). */
  choose(count: number, nowMs: number, mayRun: (lane: Lane) => boolean): Lane[] {
    const chosen: Lane[][] = []
    for (const [name, { lanes, cursor }] of this.#tenants) {
      if (chosen.length === count) break
      if (cursor !== undefined && lanes.size > PAGE_SIZE)
        for (const [id, lane] of lanes) if (lane.blockedUntilMs > nowMs) lanes.delete(id)
      const open = [...lanes.values()].filter(
        (each) => each.blockedUntilMs <= nowMs && mayRun(each),
      )
      const rank = Math.min(...open.map((each) => each.rank))
      if (open.length > 0) chosen.push(open.filter((each) => each.rank === rank))
      else if (this.#needsRoom && lanes.size > 0) this.#tenants.delete(name)
    }
    return chosen.flatMap((lanes) => lanes.slice(0, Math.ceil(count / chosen.length)))
  }

  /** Ends the turn of a lane and of its tenant. `fromMs` is null if the lane is now empty. */
  served(lane: Lane, fromMs: number | null): void {
    const tenant = this.#tenants.get(lane.tenant)
    if (tenant === undefined) return
    const { lanes, cursor } = tenant
    const makesRoom = cursor !== undefined && lanes.size > PAGE_SIZE && lane.rank >= cursor.rank
    lanes.delete(idOf(lane))
    if (fromMs !== null && !makesRoom)
      lanes.set(idOf(lane), { ...lane, fromMs, blockedUntilMs: -Infinity })
    const isKept = !this.#needsRoom
    this.#tenants.delete(lane.tenant)
    if (isKept) this.#tenants.set(lane.tenant, tenant)
    this.#forgetIfEmpty(lane.tenant)
  }

  /** Skips the lanes of a key until a monotonic time. An earlier time lifts that. */
  block({ tenant, key }: Pick<Lane, 'tenant' | 'key'>, untilMs: number): void {
    for (const lane of this.#tenants.get(tenant)?.lanes.values() ?? [])
      if (lane.key === key) lane.blockedUntilMs = untilMs
  }

  /** Returns the next monotonic time at which a block ends, or `Infinity`. */
  nextUnblockMs(nowMs: number): number {
    return [...this.#tenants.values()]
      .flatMap(({ lanes }) => [...lanes.values()])
      .reduce((next, { blockedUntilMs: ms }) => (ms > nowMs ? Math.min(next, ms) : next), Infinity)
  }

  get #needsRoom(): boolean {
    return this.#nextTenant !== undefined && this.#tenants.size > PAGE_SIZE
  }

  #tenant(name: string): Tenant {
    const tenant = this.#tenants.get(name) ?? { lanes: new Map(), cursor: undefined }
    this.#tenants.set(name, tenant)
    return tenant
  }

  #forgetIfEmpty(name: string): void {
    const tenant = this.#tenants.get(name)
    if (tenant?.lanes.size === 0 && tenant.cursor === undefined) this.#tenants.delete(name)
  }
}
