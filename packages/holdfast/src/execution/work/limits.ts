/**
 * Divides the free slots of a worker among lanes, within the limits of a queue. It does no I/O.
 *
 * A slot is the capacity of one worker to run one item of the queue. A key is held back while its
 * concurrency limit, its rate or its circuit breaker lets no more of its items start.
 *
 * Invariants:
 *   M1. No limit is exceeded, given the usage.
 *   M2. Each slot goes to the account that runs the fewest items, and then to the one whose turn is first.
 *       The lanes of an account get its slots in turn.
 *   M3. An item can keep its slot for days, so no account gets more than `ACCOUNT_RATIO` of them.
 *   M4. An item whose bucket is still being copied here uses the source's part of `max`, not this shard's.
 *       It does count for its key, because the bucket can open before the claim.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import type { QueueLimits } from '../../model/index.ts'
import { isolationMs } from './crashes.ts'
import type { Keyed } from './kind.ts'
import type { AccountTurn, Lane } from './turns.ts'

const ACCOUNT_RATIO = 0.75

const PER_INSTANCE_DEFAULT = 20

/**
 * How soon a worker checks a full limit again. It is not told when an item ends on another
 * instance, and that instance may not start a new one.
 */
export const RECHECK_MS = 1_000

/** A key that is held back is looked at this often, because a deploy can change its limits. */
const HOLD_MS_MAX = 60_000

/** The limits of a queue on one database. `Infinity` means none. */
export interface Limits {
  readonly name: string
  /** `concurrency.perInstance`. */
  readonly slots: number
  /** The most items that may run on all instances together. */
  readonly running: number
  readonly runningPerKey: number
  /** The most items that may start in one window of the rate. */
  readonly starts: number
  readonly startsPerKey: number
  /** The failures in a row that open a key's circuit breaker. */
  readonly failuresPerKey: number
}

/** Returns one shard's part of the limits. @throws HF_CONFIG_INVALID if that would be nothing. */
export function limitsOf(
  { name, concurrency, rate, breaker }: QueueLimits & { readonly name: string },
  shards: number,
): Limits {
  const divide = (option: string, max = Infinity): number => {
    if (max >= shards) return Math.floor(max / shards)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `'${name}' has a ${option}.max of ${max}, which ${shards} shards cannot divide`,
      fix: `Raise it to ${shards}, use maxPerKey, or move the work to an unsharded service.`,
    })
  }
  return {
    name,
    slots: concurrency.perInstance ?? PER_INSTANCE_DEFAULT,
    running: divide('concurrency', concurrency.max),
    runningPerKey: concurrency.maxPerKey ?? Infinity,
    starts: divide('rate', rate?.max),
    startsPerKey: rate?.maxPerKey ?? Infinity,
    failuresPerKey: breaker?.failures ?? Infinity,
  }
}

/** True if the end of an item can let another one with its key start. */
export function waitsForEnds({ runningPerKey, failuresPerKey }: Limits): boolean {
  return Math.min(runningPerKey, failuresPerKey) < Infinity
}

/** True if instances have to agree on a claim. */
export function isShared(limits: Limits): boolean {
  return (
    waitsForEnds(limits) || Math.min(limits.running, limits.starts, limits.startsPerKey) < Infinity
  )
}

/** Names what a limit per key counts: a tenant's key, or else an account. The scope of all keys is the name. */
export function scopeOf(name: string, { account, tenant, key }: Keyed): string {
  return JSON.stringify([name, key === '' ? account : tenant, key])
}

/** `scopeOf` for a row. */
export const SCOPE_SQL = `array_to_json(array[name, case key when '' then account else tenant end, key])::text`

/** Returns how many of `total` places an account may have (M3). Items without one may have all. */
export function accountPart(account: string, total: number): number {
  return account === '' ? total : Math.max(1, Math.floor(ACCOUNT_RATIO * total))
}

/** What is stored about a scope. Times are by the database's clock. */
export interface ScopeUsage {
  /** The starts in the current window, and when the first of them leaves it. */
  readonly starts?: number
  readonly freeAtMs?: number
  /** The rate that the application has set. */
  readonly max?: number
  readonly perMs?: number
  readonly failures?: number
  readonly retryAtMs?: number
}

/** What counts against the limits. */
export interface Usage {
  readonly nowMs: number
  /** The items that any worker runs. Without a limit on them, the local ones are enough. */
  readonly running: readonly (Keyed & { readonly isIncoming?: boolean | null })[]
  readonly scopes: ReadonlyMap<string, ScopeUsage>
}

/** What one worker can start, apart from the limits that instances share. */
export interface Offer {
  /** True if a slot may stay free until the next claim, for a lane that has not been read. */
  readonly mayWait: boolean
  readonly slots: number
  readonly accounts: readonly (AccountTurn & {
    readonly slots: number
    /**
     * True if the account may start nothing and runs nothing here. No end of an item will give it
     * room, so its turn is postponed.
     */
    readonly isPaused: boolean
  })[]
}

/** The turns that a claim takes. */
export interface Allotment {
  readonly lanes: readonly (Lane & {
    /** The number of items to claim. It is 0 if the turn is only postponed. */
    readonly share: number
    readonly scope: string
    /** The time of its next turn, if its key is held back once `share` items have started. */
    readonly heldUntilMs: number | undefined
  })[]
  readonly accounts: readonly (Pick<AccountTurn, 'account' | 'turnAt'> & {
    /** Set if the account goes to the end of the line even if it gets nothing. */
    readonly delayMs: number | undefined
  })[]
  /** Set if `rate.max` is used up: the time before which no item can start, whatever happens. */
  readonly rateLimitedMs?: number
  /** True if `concurrency.max` items are running. */
  readonly isFull?: boolean
}

/** Decides how many items to claim from each lane. */
export function allot(limits: Limits, offer: Offer, usage: Usage): Allotment {
  const own = usage.running.filter(({ isIncoming }) => isIncoming !== true)
  const { starts = 0, freeAtMs = Infinity } = usage.scopes.get(limits.name) ?? {}
  if (starts >= limits.starts)
    return { lanes: [], accounts: [], rateLimitedMs: freeAtMs - usage.nowMs }
  if (own.length >= limits.running) return { lanes: [], accounts: [], isFull: true }
  let free = Math.min(offer.slots, limits.running - own.length, limits.starts - starts)
  const accounts = toCandidates(limits, offer, usage, own)
  let hasSuspect = false
  for (let open = accounts; free > 0;) {
    open = open.filter(({ slots }) => slots > 0)
    if (open.length === 0) break
    const account = open.reduce((one, other) => (other.running < one.running ? other : one))
    const lanes = account.lanes.filter(
      ({ lane, key }) => key.room > 0 && !(hasSuspect && isolationMs(lane.rank) > 0),
    )
    const next = firstLaneWithFewestSlots(lanes)
    // Leave the slot free if it may belong to a lane that was not read. The worker then reads again.
    if (offer.mayWait && mayUnreadLaneBeNext(account, next)) break
    if (next === undefined) {
      open = open.filter((each) => each !== account)
      continue
    }
    hasSuspect ||= isolationMs(next.lane.rank) > 0
    next.share += 1
    next.key.room -= 1
    account.running += 1
    account.slots -= 1
    free -= 1
  }
  return toTurns(accounts)
}

/** Lanes get their slots in order, one in each round, so the last lane always has the fewest. */
function firstLaneWithFewestSlots(lanes: readonly CandidateLane[]): CandidateLane | undefined {
  const fewest = lanes.at(-1)?.share
  return lanes.find(({ share }) => share === fewest)
}

/** True if a lane that is not on the page may precede `next`, which is the best one on the page. */
function mayUnreadLaneBeNext(account: Candidate, next: CandidateLane | undefined): boolean {
  // The page has only the first lanes of this rank. None gets a second slot before the rest get one.
  if (account.turn.hasMoreLanes) return next?.share !== 0
  // The page has only one rank. The next rank is read once the claim has postponed the held keys.
  return next === undefined && account.lanes.some(({ key }) => key.heldUntilMs !== undefined)
}

/** What the limits per key allow for one scope. */
interface KeyRoom {
  readonly scope: string
  /** How many more items may start. */
  room: number
  /** Set if the key is held back already. */
  readonly heldUntilMs: number | undefined
  /** Set if using up `room` holds it back until an item ends. */
  readonly fullUntilMs: number | undefined
}

/** A lane, with the number of slots that it has been given so far. */
interface CandidateLane {
  readonly lane: Lane
  readonly key: KeyRoom
  share: number
}

/** An account. `running` includes the slots that it has been given, and it may get `slots` more. */
interface Candidate {
  readonly turn: Offer['accounts'][number]
  running: number
  slots: number
  readonly lanes: readonly CandidateLane[]
}

function toCandidates(
  limits: Limits,
  offer: Offer,
  usage: Usage,
  own: readonly Keyed[],
): readonly Candidate[] {
  const byAccount = Map.groupBy(own, ({ account }) => account)
  const byScope = Map.groupBy(waitsForEnds(limits) ? usage.running : [], (each) =>
    scopeOf(limits.name, each),
  )
  // Lanes with one scope share one `KeyRoom`. They can belong to different accounts, because users
  // without a tenant share their keys.
  const keys = new Map<string, KeyRoom>()
  return offer.accounts.map((turn) => {
    const running = byAccount.get(turn.account)?.length ?? 0
    const lanes = turn.lanes.map((lane) => {
      const scope = scopeOf(limits.name, lane)
      if (turn.isPaused && turn.readAtMs !== undefined) {
        const heldUntilMs = turn.readAtMs + RECHECK_MS
        return { lane, key: { scope, room: 0, heldUntilMs, fullUntilMs: undefined }, share: 0 }
      }
      const key = keys.get(scope) ?? roomOf(limits, usage, scope, byScope.get(scope)?.length ?? 0)
      keys.set(scope, key)
      return { lane, key, share: 0 }
    })
    const slots = Math.min(turn.slots, accountPart(turn.account, limits.running) - running)
    return { turn, running, slots, lanes }
  })
}

function roomOf(limits: Limits, { nowMs, scopes }: Usage, scope: string, running: number): KeyRoom {
  const {
    starts = 0,
    freeAtMs = 0,
    max = limits.startsPerKey,
    failures = 0,
    retryAtMs = 0,
  } = scopes.get(scope) ?? {}
  const isOpen = failures >= limits.failuresPerKey
  const places = (isOpen ? 1 : limits.runningPerKey) - running
  // The time is rounded to whole seconds, so that all lanes of a key become due together. Their
  // priorities then decide which is served, and not the order in which they were postponed.
  const recheckMs = (Math.ceil(nowMs / RECHECK_MS) + 1) * RECHECK_MS
  const untilMs = Math.max(
    isOpen ? retryAtMs : 0,
    starts >= max ? freeAtMs : 0,
    places <= 0 ? recheckMs : 0,
  )
  const isHeld = untilMs > nowMs
  return {
    scope,
    room: isHeld ? 0 : Math.min(places, max - starts),
    heldUntilMs: isHeld ? Math.min(untilMs, nowMs + HOLD_MS_MAX) : undefined,
    fullUntilMs: places <= max - starts ? recheckMs : undefined,
  }
}

/** Lists the lanes and the accounts whose turns the claim replaces. All others keep their rows. */
function toTurns(candidates: readonly Candidate[]): Allotment {
  const lastServed = candidates.findLastIndex(({ lanes }) => lanes.some(({ share }) => share > 0))
  const lanes = candidates
    .flatMap((each) => each.lanes)
    .flatMap(({ lane, key, share }) => {
      if (share === 0 && key.heldUntilMs === undefined) return []
      const heldUntilMs = key.heldUntilMs ?? (key.room === 0 ? key.fullUntilMs : undefined)
      return { share, scope: key.scope, heldUntilMs, ...lane }
    })
  const used = new Set(lanes.map(({ account }) => account))
  const accounts = candidates.flatMap(({ turn, running }, index): Allotment['accounts'] => {
    const { account, turnAt } = turn
    if (turn.isPaused) return [{ account, turnAt, delayMs: RECHECK_MS }]
    if (used.has(account) || turn.lanes.length === 0)
      return [{ account, turnAt, delayMs: undefined }]
    // It was passed over because it runs items already, so it goes to the end of the line too.
    if (running > 0 && index < lastServed) return [{ account, turnAt, delayMs: 0 }]
    // It keeps its place, but its turns are merged, so that later scans read fewer rows.
    return turn.hasDuplicates ? [{ account, turnAt, delayMs: undefined }] : []
  })
  return { lanes, accounts }
}
