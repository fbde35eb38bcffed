/**
 * Polls for the changes that watches and event streams wait for, with one statement for all of them.
 *
 * A stream says what it has seen, and the statement compares that with the database. A notification only makes that
 * happen sooner, so failovers, moves and connection poolers need no special handling.
 *
 * Invariants:
 *   one-watcher-statement-per-shard: A watcher runs one statement at a time on each shard, and none while nothing
 *     waits.
 *   equal-streams-share-a-lookup: Streams that have seen the same share one lookup.
 *   busy-channels-starve-no-other: A wait that was resolved returns to the end of the queue, so a busy channel starves
 *     no other.
 *   only-owners-respond-for-buckets: Only the shard that owns a bucket responds for it.
 *   least-served-accounts-go-first: During a backlog, the accounts that have received the least go first, and results
 *     stay small.
 */
import type { Abort } from '../base/world/network.ts'
import type { Clock } from '../base/world/world.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import type { Statement } from '../db/connection.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { sqlTag } from '../db/statement-tags.ts'
import type { ChangeFeed } from '../jobs/change-feed.ts'
import { ResultBudget } from './result-budget.ts'

/** A poll of all waits takes at most this part of the time, within these intervals. */
const POLL = { timeRatio: 0.05, intervalMsMin: 200, intervalMsMax: 2_000 }

/** Each step scans the waits, so frequent changes have to share one. The pause between two steps grows with the waits. */
const PAUSE_MS = { perWait: 1, max: 10 }

/** Bounds a response whose results are larger than the earlier ones. The result that crosses the limit is included. */
const RESPONSE_CHARS_MAX = 4_000_000

/** How to look for one kind of change. */
export interface Lookup {
  /** Defines the columns of `wanted`, besides `id` and `bucket`. */
  readonly columns: string
  /** Selects a JSON value if something has changed for the row `wanted`. */
  readonly select: string
}

/** The row `wanted`. `id` is a UUID, and `bucket` is negative unless the database is sharded. */
export type Wanted = { readonly id: string; readonly bucket: number } & Readonly<
  Record<string, string | number | boolean | null>
>

/** Who waits, and for how long. */
export interface WaitRequest {
  readonly ended: Abort
  /** The tenant or the user. */
  readonly account: string | undefined
  /** True if the lookup should not wait for the next poll, because it is likely to find something. */
  readonly isLikely: boolean
  readonly following?: Following
}

/** One stream's interest in a job or a run, which outlasts its waits. */
export interface Following extends Disposable {
  /** True if a change has been announced since the stream's last lookup began. */
  isStale: boolean
}

/** A row that a poll has found. `position` counts the lookups from 1. */
export interface FoundRow {
  readonly position: number
  readonly result: string
}

/** One of the databases that a watcher polls. */
export interface WatchedDatabase {
  readonly clock: Clock
  /** Runs a statement with plans that use indexes. It resolves once what has committed with its rows is visible. */
  query(statement: Statement): Promise<readonly FoundRow[]>
  /** @defaultValue its changes are found only by polls */
  findFeed?(): ChangeFeed | undefined
  /** @defaultValue it has every bucket */
  hasBucket?(bucket: number): boolean
  /** Called if it has turned out not to own a bucket. */
  onMisrouted?(): void
}

interface Wait<Result> {
  /** The row `wanted`, as JSON. */
  readonly row: string
  readonly id: string
  readonly bucket: number
  readonly account: string | undefined
  readonly listeners: Set<Listener<Result>>
  isDue: boolean
}

interface Listener<Result> {
  readonly following: Following | undefined
  resolve(result: Result): void
  reject(error: unknown): void
}

/** The waits of one kind in one process. Its owner runs the steps that `createStep` returns. */
export class Watcher<Result> {
  readonly #text: string
  readonly #waits = new Map<string, Wait<Result>>()
  readonly #wakers: (() => void)[] = []
  readonly #databases: WatchedDatabase[] = []
  /** The IDs that this process has changed since the last step. */
  readonly #changed = new Set<string>()
  readonly #followings = new Map<string, Set<Following>>()
  #scannedCount = 0

  constructor({ columns, select }: Lookup) {
    this.#text = `
      select ${sqlTag('job-poll')} position, result
      from (
        select wanted.ordinality::int as position, result,
          sum(length(result)) over (rows unbounded preceding) - length(result) as earlier_chars
        from
          rows from (json_to_recordset($1::text::json) as (id uuid, bucket int, ${columns})) with ordinality as wanted,
          lateral (
            select case when ${isOwnedSql('wanted.bucket')} then (${select})::text else '' end as result
            ${OPTIMIZATION_FENCE}
          ) as found
        where result is not null
        limit $2::int
      ) as results
      where earlier_chars < ${RESPONSE_CHARS_MAX}`
  }

  /** Resolves with the result to a lookup, or with `undefined` when `ended` aborts. */
  wait(wanted: Wanted, request: WaitRequest): Promise<Result | undefined> {
    const { ended, account, following } = request
    const isLikely = request.isLikely || following?.isStale === true
    if (ended.aborted) return Promise.resolve(undefined)
    const row = JSON.stringify(wanted)
    const { id, bucket } = wanted
    const wait = this.#waits.get(row) ?? {
      row,
      id,
      bucket,
      account,
      listeners: new Set(),
      isDue: false,
    }
    const mustWake = isLikely || this.#waits.size === 0
    wait.isDue ||= isLikely
    this.#waits.set(row, wait)
    const listener = Promise.withResolvers<Result | undefined>()
    const leave = (): void => {
      ended.removeEventListener('abort', onEnd)
      wait.listeners.delete(own)
      if (wait.listeners.size === 0) this.#waits.delete(row)
    }
    const own = {
      following,
      resolve(result?: Result): void {
        leave()
        listener.resolve(result)
      },
      reject(error: unknown): void {
        leave()
        listener.reject(error)
      },
    }
    const onEnd = { handleEvent: () => own.resolve() }
    ended.addEventListener('abort', onEnd, { once: true })
    wait.listeners.add(own)
    if (mustWake) this.#wake()
    return listener.promise
  }

  /** Looks a job or a run up whenever its worker announces a change. Pass the result to each wait of the stream. */
  follow({ id, bucket }: Pick<Wanted, 'id' | 'bucket'>): Following {
    const database = this.#databases.find((each) => each.hasBucket?.(bucket) !== false)
    const follower = { id, isEndOnly: false, onChange: () => this.notify([id]) }
    const unfollow = database?.findFeed?.()?.follow(follower)
    const ofRow = this.#followings.getOrInsertComputed(id, () => new Set())
    const following: Following = {
      isStale: false,
      [Symbol.dispose]: () => {
        unfollow?.()
        if (ofRow.delete(following) && ofRow.size === 0) this.#followings.delete(id)
      },
    }
    ofRow.add(following)
    return following
  }

  /** How long to pause after a step that has left no results. */
  get pauseMs(): number {
    return Math.min(PAUSE_MS.max, Math.max(1, this.#scannedCount) * PAUSE_MS.perWait)
  }

  /** True if nothing waits. */
  get isIdle(): boolean {
    return this.#waits.size === 0
  }

  /** Rejects all waits. */
  fail(error: unknown): void {
    for (const { listeners } of this.#waits.values())
      for (const each of listeners) each.reject(error)
  }

  /** Looks these IDs up without waiting for the next poll. */
  notify(ids: readonly string[]): void {
    for (const id of ids) for (const each of this.#followings.get(id) ?? []) each.isStale = true
    if (this.#waits.size === 0) return
    for (const id of ids) this.#changed.add(id)
    this.#wake()
  }

  /**
   * Returns the function that polls one database. It resolves to the time until it should be called again, which is 0
   * if results remain. `wake` asks for an earlier call.
   */
  createStep(database: WatchedDatabase, wake: () => void): () => Promise<number> {
    const { clock } = database
    const budget = new ResultBudget()
    let nextPollMs = 0
    this.#wakers.push(wake)
    this.#databases.push(database)
    return async () => {
      const startedMs = clock.monotonicMs()
      const isPoll = startedMs >= nextPollMs
      const due = budget.order(this.#takeDue(database, isPoll))
      const hasMore = await this.#lookUp(database, due, budget)
      const nowMs = clock.monotonicMs()
      const intervalMs = Math.max(POLL.intervalMsMin, (nowMs - startedMs) / POLL.timeRatio)
      if (isPoll) nextPollMs = nowMs + Math.min(intervalMs, POLL.intervalMsMax)
      return hasMore ? 0 : Math.max(1, nextPollMs - nowMs)
    }
  }

  #takeDue(database: WatchedDatabase, isPoll: boolean): readonly Wait<Result>[] {
    const due: Wait<Result>[] = []
    this.#scannedCount = this.#waits.size
    for (const wait of this.#waits.values()) {
      wait.isDue ||= this.#changed.has(wait.id)
      if (!(isPoll || wait.isDue) || database.hasBucket?.(wait.bucket) === false) continue
      wait.isDue = false
      for (const { following } of wait.listeners)
        if (following !== undefined) following.isStale = false
      due.push(wait)
    }
    this.#changed.clear()
    return due
  }

  /** Returns true if the result was full, so that some waits are still due. */
  async #lookUp(
    database: WatchedDatabase,
    waits: readonly Wait<Result>[],
    budget: ResultBudget,
  ): Promise<boolean> {
    if (waits.length === 0) return false
    const limit = budget.begin()
    const params = [`[${waits.map(({ row }) => row).join(',')}]`, limit]
    const rows = await database.query({ text: this.#text, params, isPlannedOnce: true })
    budget.end(
      rows.map(({ position, result }) => ({
        account: waits[position - 1]?.account,
        chars: result.length,
      })),
    )
    const owned = rows.filter(({ result }) => result !== '')
    if (owned.length < rows.length) database.onMisrouted?.()
    for (const { position, result } of owned) {
      const parsed: Result = JSON.parse(result)
      for (const listener of waits[position - 1]?.listeners ?? []) listener.resolve(parsed)
    }
    const chars = rows.reduce((sum, { result }) => sum + result.length, 0)
    if (rows.length < limit && chars < RESPONSE_CHARS_MAX) return false
    for (const wait of waits.slice(rows.at(-1)?.position)) wait.isDue = true
    return true
  }

  #wake(): void {
    for (const wake of this.#wakers) wake()
  }
}
