/**
 * Divides the free slots of a worker among lanes, within the limits of a job. It does no I/O.
 *
 * Invariants:
 *   M1. No limit is exceeded, given the usage.
 *   M2. Each slot goes to the tenant that runs the fewest jobs, then to the lane that has received the
 *       fewest, and then to the lane whose turn is first.
 *   M3. A job can keep its slot for days, so no tenant gets more than `TENANT_RATIO` of them.
 *   M4. A job whose bucket is still being copied here uses the source's part of `max`, not this shard's.
 *       It does count for its key, because the bucket can open before the claim.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { Job } from '../../model/index.ts'
import { isolationMs } from './crashes.ts'
import type { Lane } from './lanes.ts'

const TENANT_RATIO = 0.75

/** How soon a worker looks for a place that another instance has freed but not taken. */
const RECHECK_MS = 1_000

/** The limits of a job on one database. `Infinity` means none. */
export interface Limits {
  readonly name: string
  readonly slots: number
  readonly running: number
  readonly runningPerKey: number
  readonly starts: number
  readonly startsPerKey: number
  /** Returns how many more jobs the operator overrides allow a tenant, or all together. */
  readonly overrideRoom?: (tenant?: string) => number
}

/** Returns one shard's part of the limits. @throws HF_CONFIG_INVALID if that would be nothing. */
export function limitsOf({ name, concurrency, rate }: Job, shards: number): Limits {
  const divide = (option: string, max = Infinity): number => {
    if (max >= shards) return Math.floor(max / shards)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `job '${name}' has a ${option}.max of ${max}, which ${shards} shards cannot divide`,
      fix: `Raise it to ${shards}, use maxPerKey, or move the job to an unsharded service.`,
    })
  }
  return {
    name,
    slots: concurrency.perInstance,
    running: divide('concurrency', concurrency.max),
    runningPerKey: concurrency.maxPerKey ?? Infinity,
    starts: divide('rate', rate?.max),
    startsPerKey: rate?.maxPerKey ?? Infinity,
  }
}

/** True if instances have to agree on a claim. */
export function isShared({ running, runningPerKey, starts, startsPerKey }: Limits): boolean {
  return Math.min(running, runningPerKey, starts, startsPerKey) < Infinity
}

/** What a limit per key applies to. */
export type Keyed = Pick<Lane, 'tenant' | 'key'>

/** Returns the `scope` of a key in `hf.job_start`. That of all keys is the job's name. */
export function scopeOf({ name }: Limits, { tenant, key }: Keyed): string {
  return JSON.stringify([name, tenant, key])
}

/** Returns how many of `total` places a tenant may have (M3). Jobs without a tenant may have all. */
export function tenantPart(tenant: string, total: number): number {
  return tenant === '' ? total : Math.max(1, Math.floor(TENANT_RATIO * total))
}

/** What counts against the limits. */
export interface Usage {
  /** The jobs that this worker runs. */
  readonly local: readonly Keyed[]
  /** The jobs that any worker runs. Without a limit on them, the local ones are enough. */
  readonly running: readonly (Keyed & { readonly isIncoming?: boolean | null })[]
  /** The starts in the current window, by scope. */
  readonly starts: ReadonlyMap<string, { readonly count: number; readonly freeInMs: number }>
}

/** Counts the jobs that use this shard's part of `max` (M4). */
function countOwn(running: Usage['running']): number {
  return running.filter(({ isIncoming }) => isIncoming !== true).length
}

/** The result of `allot`. */
export interface Allotment {
  readonly shares: readonly (Lane & { readonly share: number })[]
  /** The lanes whose key is at a limit. */
  readonly blocked: readonly (Lane & { readonly forMs: number })[]
  /** If there are no shares, the time after which there may be some. */
  readonly retryInMs: number
}

/** Decides how many jobs to claim from each lane. No two of the lanes have the same tenant and key. */
export function allot(limits: Limits, lanes: readonly Lane[], usage: Usage): Allotment {
  const local = Map.groupBy(usage.local, ({ tenant }) => tenant)
  const running = Map.groupBy(usage.running, ({ tenant }) => tenant)
  const startsLeft = (scope: string, max: number): number =>
    max - (usage.starts.get(scope)?.count ?? 0)
  const waitMs = (scope: string, max: number): number =>
    Math.min(
      RECHECK_MS,
      (startsLeft(scope, max) <= 0 && usage.starts.get(scope)?.freeInMs) || Infinity,
    )
  const tenants = new Map<string, { running: number; room: number }>()
  const suspect = lanes.find(({ rank }) => isolationMs(rank) > 0)
  const offers = lanes
    .filter((lane) => lane === suspect || isolationMs(lane.rank) === 0)
    .map((lane) => {
      const others = running.get(lane.tenant) ?? []
      const tenant = tenants.get(lane.tenant) ?? {
        running: countOwn(others),
        room: Math.min(
          tenantPart(lane.tenant, limits.slots) - (local.get(lane.tenant)?.length ?? 0),
          tenantPart(lane.tenant, limits.running) - countOwn(others),
          limits.overrideRoom?.(lane.tenant) ?? Infinity,
        ),
      }
      tenants.set(lane.tenant, tenant)
      const room = Math.min(
        limits.runningPerKey - others.filter(({ key }) => key === lane.key).length,
        startsLeft(scopeOf(limits, lane), limits.startsPerKey),
        lane === suspect ? 1 : Infinity,
      )
      return { lane, tenant, room, share: 0 }
    })
  const free = Math.min(
    limits.slots - usage.local.length,
    limits.running - countOwn(usage.running),
    startsLeft(limits.name, limits.starts),
    limits.overrideRoom?.() ?? Infinity,
  )
  for (let given = 0; given < free; given += 1) {
    const open = offers.filter(({ tenant, room, share }) => share < room && tenant.room > 0)
    if (open.length === 0) break
    const best = open.reduce((one, other) =>
      (other.tenant.running - one.tenant.running || other.share - one.share) < 0 ? other : one,
    )
    best.share += 1
    best.tenant.running += 1
    best.tenant.room -= 1
  }
  const blocked = offers.filter(({ room }) => room <= 0)
  return {
    shares: offers.flatMap(({ lane, share }) => (share > 0 ? { ...lane, share } : [])),
    blocked: blocked.map(({ lane }) => ({
      ...lane,
      forMs: waitMs(scopeOf(limits, lane), limits.startsPerKey),
    })),
    retryInMs: free > 0 && blocked.length > 0 ? 0 : waitMs(limits.name, limits.starts),
  }
}
