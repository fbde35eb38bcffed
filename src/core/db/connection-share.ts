/**
 * Divides a pool's connections among the transactions that run the application's code.
 *
 * A pool is first come, first served, so a backlog of slow transactions takes every connection and
 * everything else waits behind it. Such a transaction therefore first needs a place in each group
 * that it belongs to, and no group has places for the whole pool. Holdfast's own statements and
 * anonymous requests belong to no group.
 *
 * Invariants:
 *   groups-stay-within-their-share: No group holds more than its part of the pool, which is at least one connection.
 *   only-full-groups-wait: A transaction waits only while one of its groups is full.
 *   fewest-connections-go-first: A free place goes to the account that holds the fewest, then to the operation that
 *     holds the fewest, and then to the transaction that has waited longest.
 *
 * Rejected alternative: fair queuing without limits. A request would still wait until a slow
 * transaction ends (ADR 0078).
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Timers } from '../base/world/world.ts'
import { accountNameOf, type BackgroundKind, currentContext } from '../telemetry/context.ts'

/** Describes whose work a transaction does. */
export interface ShareClaim {
  readonly operation: string
  /** Absent for a request. */
  readonly kind?: BackgroundKind | undefined
  /** The tenant, or the user if there is no tenant. */
  readonly account?: string | undefined
  /** The number of transactions that the operation was declared to run at once, if any. */
  readonly concurrency?: number | undefined
  /** True for an upload or a download. Load shedding does not limit those. */
  readonly isTransfer?: boolean
}

/** Returns the claim of the current operation, or `undefined` if it belongs to no group. */
export function currentShareClaim(): ShareClaim | undefined {
  const context = currentContext()
  if (context === undefined) return undefined
  const { operation, background, principal } = context
  const account = background?.account ?? accountNameOf(principal)
  if (context.isTransfer === true) return { operation, account, isTransfer: true }
  if (background === undefined && account === undefined) return undefined
  return { operation, kind: background?.kind, account, concurrency: background?.concurrency }
}

interface Group {
  /** Identifies the group. It can contain an account, so errors use `description` instead. */
  readonly name: string
  readonly description: string
  /** The group's part of the pool. */
  readonly ratio: number
}

const OPERATION_RATIO = 0.6

const TRANSFERS: Group = { name: 'transfers', description: 'all uploads and downloads', ratio: 0.5 }

/** Only an operation that declares a high concurrency lets background work reach this limit. */
const ALL_BACKGROUND: Group = { name: 'all', description: 'all background work', ratio: 0.95 }

/**
 * Returns the groups of a claim, in the order of `fewest-connections-go-first`. Each limit of background work is below
 * that of the group that contains it, so that a full group leaves room for its neighbors. An operation that declares
 * more than its part gives up that room, and its neighbors then depend on `fewest-connections-go-first`.
 */
function groupsOf(
  { operation, kind, account, concurrency = 0, isTransfer = false }: ShareClaim,
  poolSize: number,
): readonly Group[] {
  const ofAccount = { name: `account ${account}`, description: 'one tenant or user', ratio: 0.8 }
  if (kind === undefined) return isTransfer ? [ofAccount, TRANSFERS] : [ofAccount]
  const own = { name: `operation ${operation}`, description: `'${operation}'` }
  const ofBackground =
    concurrency > OPERATION_RATIO * poolSize
      ? [{ ...own, ratio: ALL_BACKGROUND.ratio }, ALL_BACKGROUND]
      : [
          { ...own, ratio: OPERATION_RATIO },
          { name: kind, description: `all ${kind}`, ratio: 0.7 },
          { name: 'background', description: 'all background work', ratio: 0.8 },
          ALL_BACKGROUND,
        ]
  if (account === undefined) return ofBackground
  const description = 'the background work of one tenant or user'
  return [ofAccount, ...ofBackground, { name: `background ${account}`, description, ratio: 0.5 }]
}

/** A group of a transaction that holds places or waits for them. All members of a group share its `usage`. */
interface Membership {
  readonly group: Group
  readonly limit: number
  readonly usage: { held: number; members: number }
}

interface Waiter {
  readonly groups: readonly Membership[]
  /** Its position in the order of arrival. */
  readonly number: number
  readonly admit: () => void
}

const isFull = ({ usage, limit }: Membership): boolean => usage.held >= limit

function count(groups: readonly Membership[], change: 1 | -1): void {
  for (const { usage } of groups) usage.held += change
}

/** The order of `fewest-connections-go-first`. */
function precedes(one: Waiter, other: Waiter): boolean {
  const difference = (index: number): number =>
    (one.groups[index]?.usage.held ?? 0) - (other.groups[index]?.usage.held ?? 0)
  return (difference(0) || difference(1) || one.number - other.number) < 0
}

/** The size of a pool that does not report one. It is also the default size of a PostgreSQL pool. */
export const POOL_SIZE_DEFAULT = 10

/** A transaction got no connection. Unlike a callee's HF_OVERLOADED, this is a database error. */
export class ConnectionWaitError extends HoldfastError {}

/**
 * The places of one pool. Its queue is bounded by the limits on requests and deliveries in flight,
 * and by the slots of the workers.
 */
export class ConnectionShare {
  readonly #poolSize: number
  readonly #timers: Timers
  readonly #usages = new Map<string, Membership['usage']>()
  /** The waiters by the names of their groups. Only the first of each list can be chosen. */
  readonly #waiters = new Map<string, Waiter[]>()
  #arrivals = 0
  #waiting = 0

  constructor(poolSize: number | undefined, timers: Timers) {
    this.#poolSize = poolSize ?? POOL_SIZE_DEFAULT
    this.#timers = timers
  }

  /** The number of transactions that wait for a place. */
  get waiting(): number {
    return this.#waiting
  }

  get poolSize(): number {
    return this.#poolSize
  }

  /** The places of a background operation that declares no concurrency. */
  get placesPerOperation(): number {
    return this.#limitOf({ ratio: OPERATION_RATIO })
  }

  /** Returns true if the claim would have to wait for a place now. */
  isFull(claim: ShareClaim): boolean {
    return groupsOf(claim, this.#poolSize).some(
      (group) => (this.#usages.get(group.name)?.held ?? 0) >= this.#limitOf(group),
    )
  }

  /**
   * Takes the claim's places, and returns the function that frees them. It returns a promise only if it must wait.
   *
   * @throws HF_OVERLOADED for a request, or HF_DB_UNREACHABLE for background work (effect none), if it
   *   gets none within `waitMsMax`.
   */
  enter(claim: ShareClaim, waitMsMax: number): (() => void) | Promise<() => void> {
    const groups = groupsOf(claim, this.#poolSize).map((group) => this.#join(group))
    const leave = (): void => {
      count(groups, -1)
      this.#quit(groups)
      for (let next = this.#chooseWaiter(); next; next = this.#chooseWaiter()) next.admit()
    }
    if (groups.some(isFull)) return this.#wait(groups, waitMsMax).then(() => leave)
    count(groups, 1)
    return leave
  }

  #join(group: Group): Membership {
    const usage = this.#usages.get(group.name) ?? { held: 0, members: 0 }
    if ((usage.members += 1) === 1) this.#usages.set(group.name, usage)
    return { group, limit: this.#limitOf(group), usage }
  }

  #quit(groups: readonly Membership[]): void {
    for (const { group, usage } of groups)
      if ((usage.members -= 1) === 0) this.#usages.delete(group.name)
  }

  #wait(groups: readonly Membership[], waitMsMax: number): Promise<void> {
    const names = groups.map(({ group }) => group.name).join('\n')
    const alike = this.#waiters.get(names) ?? []
    return new Promise((resolve, reject) => {
      const remove = (): void => {
        this.#waiting -= 1
        alike.splice(alike.indexOf(waiter), 1)
        if (alike.length === 0) this.#waiters.delete(names)
      }
      const admit = (): void => {
        cancel()
        remove()
        count(groups, 1)
        resolve()
      }
      const waiter = { groups, number: (this.#arrivals += 1), admit }
      const cancel = this.#timers.after(waitMsMax, () => {
        remove()
        this.#quit(groups)
        reject(this.#timeoutError(groups, waitMsMax))
      })
      this.#waiting += 1
      if (alike.push(waiter) === 1) this.#waiters.set(names, alike)
    })
  }

  #chooseWaiter(): Waiter | undefined {
    let best: Waiter | undefined
    for (const alike of this.#waiters.values()) {
      const waiter = alike[0]
      if (waiter === undefined || waiter.groups.some(isFull)) continue
      if (best === undefined || precedes(waiter, best)) best = waiter
    }
    return best
  }

  #limitOf({ ratio }: Pick<Group, 'ratio'>): number {
    return Math.max(1, Math.floor(ratio * this.#poolSize))
  }

  #timeoutError(groups: readonly Membership[], waitMs: number): HoldfastError {
    const full = groups.find(isFull)
    assert(
      full !== undefined,
      'only-full-groups-wait: a transaction waits only while one of its groups is full',
    )
    const limit = `${full.group.description} may use ${full.limit}`
    const isRequest = groups.every(({ group }) => group !== ALL_BACKGROUND)
    return new ConnectionWaitError(isRequest ? 'HF_OVERLOADED' : 'HF_DB_UNREACHABLE', {
      detail: `no connection became free within ${Math.ceil(waitMs)} ms: ${limit} of the pool's ${this.#poolSize}`,
      fix: 'Make these transactions shorter, or raise HOLDFAST_DB_POOL_SIZE.',
    })
  }
}
