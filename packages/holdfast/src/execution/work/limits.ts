/**
 * Divides the free slots of a worker among lanes, within the limits of a queue. It does no I/O.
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

/** How soon a worker looks for a place that another instance has freed but not taken. */
export const RECHECK_MS = 1_000

/** A key that is held back is looked at this often, because a deploy can change its limits. */
const HOLD_MS_MAX = 60_000

/** The limits of a queue on one database. `Infinity` means none. */
export interface Limits {
  readonly name: string
  readonly slots: number
  readonly running: number
  readonly runningPerKey: number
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
    slots: concurrency.perInstance,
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
    /** True if the account cannot start anything, and no end of an item in this worker changes that. */
    readonly isPaused: boolean
  })[]
}

/** The turns that a claim takes. */
export interface Allotment {
  readonly lanes: readonly (Lane & {
    readonly share: number
    readonly scope: string
    /** Set if its key is held back once it has its share. */
    readonly heldUntilMs: number | undefined
  })[]
  readonly accounts: readonly (Pick<AccountTurn, 'account' | 'turnAt'> & {
    /** Set if the account goes to the end of the line even if it gets nothing. */
    readonly delayMs: number | undefined
  })[]
  /** If there are no turns, the time after which there may be some. */
  readonly retryInMs: number
}

/** Decides how many items to claim from each lane. */
export function allot(limits: Limits, offer: Offer, usage: Usage): Allotment {
  const own = usage.running.filter(({ isIncoming }) => isIncoming !== true)
  const { starts = 0, freeAtMs = Infinity } = usage.scopes.get(limits.name) ?? {}
  const retryInMs = Math.min(RECHECK_MS, starts < limits.starts ? Infinity : freeAtMs - usage.nowMs)
  let free = Math.min(offer.slots, limits.running - own.length, limits.starts - starts)
  if (free <= 0) return { lanes: [], accounts: [], retryInMs }
  const accounts = toCandidates(limits, offer, usage, own)
  let hasSuspect = false
  for (let open = accounts; free > 0;) {
    open = open.filter(({ slots }) => slots > 0)
    if (open.length === 0) break
    const account = open.reduce((one, other) => (other.running < one.running ? other : one))
    const lanes = account.lanes.filter(
      ({ lane, key }) => key.room > 0 && !(hasSuspect && isolationMs(lane.rank) > 0),
    )
    const next = lanes.find(({ share }) => share === lanes.at(-1)?.share)
    // The slot may belong to a key further back, or to a lower priority once the held keys are out of the way.
    const hasHeld = account.lanes.some(({ key }) => key.heldUntilMs !== undefined)
    const mayBeUnread = account.turn.hasMoreLanes
      ? next?.share !== 0
      : hasHeld && next === undefined
    if (mayBeUnread && offer.mayWait) break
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
  return { ...toTurns(accounts), retryInMs }
}

interface KeyRoom {
  readonly scope: string
  /** How many more items may start. */
  room: number
  /** Set if the key is held back already. */
  readonly heldUntilMs: number | undefined
  /** Set if using up `room` holds it back until an item ends. */
  readonly fullUntilMs: number | undefined
}

interface Candidate {
  readonly turn: Offer['accounts'][number]
  running: number
  slots: number
  readonly lanes: readonly { readonly lane: Lane; readonly key: KeyRoom; share: number }[]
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
  // Users without a tenant share their keys.
  const keys = new Map<string, KeyRoom>()
  return offer.accounts.map((turn) => {
    const running = byAccount.get(turn.account)?.length ?? 0
    const lanes = turn.lanes.map((lane) => {
      const scope = scopeOf(limits.name, lane)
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
  // Whole seconds let all lanes of a key return together, so that their priorities decide.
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

/** An account that is passed over has its part of the slots already, so it goes to the end of the line too. */
function toTurns(candidates: readonly Candidate[]): Omit<Allotment, 'retryInMs'> {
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
    if (running > 0 && index < lastServed) return [{ account, turnAt, delayMs: 0 }]
    return turn.hasDuplicates ? [{ account, turnAt, delayMs: undefined }] : []
  })
  return { lanes, accounts }
}
