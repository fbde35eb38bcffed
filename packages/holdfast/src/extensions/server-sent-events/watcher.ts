/**
 * Polls for the changes that event streams wait for, with one statement for all of them.
 *
 * A stream says what it has seen, and the statement compares that with the database. There is no
 * notification to lose, so failovers, moves and connection poolers need no special handling.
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
import type { Abort } from '../../core/base/world/network.ts'
import { isOwnedSql } from '../../core/db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../../core/db/planner-hints.ts'
import { queryByIndex } from '../../core/db/planner-settings.ts'
import { sqlTag } from '../../core/db/statement-tags.ts'
import { UNASSIGNED_BUCKET } from '../../core/db/tables/buckets.ts'
import { whenVisible } from '../../core/db/distribution.ts'
import { BackgroundLoop } from '../../core/runtime/background/background-loop.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { accountNameOf, currentPrincipal } from '../../core/telemetry/context.ts'
import { ResultBudget } from './result-budget.ts'

/** A poll of all waits takes at most this part of the time, within these intervals. */
const POLL = { timeRatio: 0.05, intervalMsMin: 200, intervalMsMax: 2_000 }

/** A wait ends after this time, so that its stream can send a heartbeat. */
const WAIT_MS = 15_000

const IDLE_MS = 3_600_000
const STEP_MS_MIN = 10

/** How to look for one kind of change. */
export interface Lookup {
  /** Defines the columns of `wanted`, besides `id` and `bucket`. */
  readonly columns: string
  /** Selects a JSON value if something has changed for the row `wanted`. */
  readonly select: string
}

interface Wait<Result> {
  /** The row `wanted`, as JSON. */
  readonly row: string
  readonly id: string
  readonly bucket: number
  readonly account: string | undefined
  readonly listeners: Set<(result: Result) => void>
  isDue: boolean
}

/** The waits of one kind in one service instance. */
export class Watcher<Result> {
  readonly #text: string
  readonly #waits = new Map<string, Wait<Result>>()
  readonly #loops: BackgroundLoop[] = []
  /** The IDs that this instance has changed since the last step. */
  readonly #changed = new Set<string>()

  constructor({ columns, select }: Lookup) {
    this.#text = `
      select ${sqlTag('job-poll')} wanted.ordinality::int as position, result
      from rows from (json_to_recordset($1::text::json) as (id uuid, bucket int, ${columns})) with ordinality as wanted,
        lateral (
          select case when ${isOwnedSql('wanted.bucket')} then (${select})::text else '' end as result
          ${OPTIMIZATION_FENCE}
        ) as found
      where result is not null limit $2::int`
  }

  /** Resolves with the result to a lookup, or with `undefined` after 15 s or when `ended` aborts. */
  wait(
    { world, bucket = UNASSIGNED_BUCKET }: ServiceContext,
    wanted: { readonly id: string } & Readonly<Record<string, string>>,
    ended: Abort,
    { isLikely }: { readonly isLikely: boolean },
  ): Promise<Result | undefined> {
    const row = JSON.stringify({ ...wanted, bucket })
    const wait = this.#waits.get(row) ?? {
      row,
      id: wanted.id,
      bucket,
      account: accountNameOf(currentPrincipal()),
      listeners: new Set(),
      isDue: false,
    }
    wait.isDue ||= isLikely
    if (isLikely || this.#waits.size === 0) this.#wake()
    this.#waits.set(row, wait)
    return new Promise((resolve) => {
      const settle = (result?: Result): void => {
        cancel()
        ended.removeEventListener('abort', onEnd)
        wait.listeners.delete(settle)
        if (wait.listeners.size === 0) this.#waits.delete(row)
        resolve(result)
      }
      const onEnd = { handleEvent: () => settle() }
      const cancel = world.timers.after(WAIT_MS, onEnd.handleEvent)
      ended.addEventListener('abort', onEnd, { once: true })
      wait.listeners.add(settle)
    })
  }

  /** Looks these IDs up without waiting for the next poll. */
  notify(ids: readonly string[]): void {
    if (this.#waits.size === 0) return
    for (const id of ids) this.#changed.add(id)
    this.#wake()
  }

  /** Creates the loop that polls one database. */
  createLoop(context: ServiceContext): BackgroundLoop {
    const { clock } = context.world
    const budget = new ResultBudget()
    let nextPollMs = 0
    const step = async (): Promise<number> => {
      const startedMs = clock.monotonicMs()
      const isPoll = startedMs >= nextPollMs
      const hasMore = await this.#lookUp(
        context,
        budget.order(this.#takeDue(context, isPoll)),
        budget,
      )
      const nowMs = clock.monotonicMs()
      const intervalMs = Math.max(POLL.intervalMsMin, (nowMs - startedMs) / POLL.timeRatio)
      if (isPoll) nextPollMs = nowMs + Math.min(intervalMs, POLL.intervalMsMax)
      if (hasMore) return 0
      // Each step scans the waits, so frequent commits have to share one.
      await loop.pause(STEP_MS_MIN)
      return this.#waits.size === 0 ? IDLE_MS : Math.max(1, nextPollMs - clock.monotonicMs())
    }
    const loop = new BackgroundLoop(context, { name: 'server-sent events', step })
    this.#loops.push(loop)
    return loop
  }

  #takeDue({ shards, shard }: ServiceContext, isPoll: boolean): readonly Wait<Result>[] {
    const due: Wait<Result>[] = []
    for (const wait of this.#waits.values()) {
      wait.isDue ||= this.#changed.has(wait.id)
      if (!(isPoll || wait.isDue) || (shards?.routeOf(wait.bucket) ?? shard) !== shard) continue
      wait.isDue = false
      due.push(wait)
    }
    this.#changed.clear()
    return due
  }

  /** Returns true if the result was full, so that some waits are still due. */
  async #lookUp(
    { database, shards }: ServiceContext,
    waits: readonly Wait<Result>[],
    budget: ResultBudget,
  ): Promise<boolean> {
    if (waits.length === 0) return false
    const limit = budget.begin()
    const params = [`[${waits.map(({ row }) => row).join(',')}]`, limit]
    const statement = { text: this.#text, params, isPlannedOnce: true }
    const read = queryByIndex<{ position: number; result: string }>(database, statement)
    const { rows } = await whenVisible(database, read, (found) => found.rows.length > 0)
    budget.end(
      rows.map(({ position, result }) => ({
        account: waits[position - 1]?.account,
        chars: result.length,
      })),
    )
    const owned = rows.filter(({ result }) => result !== '')
    if (owned.length < rows.length) void shards?.refresh()
    for (const { position, result } of owned) {
      const parsed: Result = JSON.parse(result)
      for (const listener of waits[position - 1]?.listeners ?? []) listener(parsed)
    }
    if (rows.length < limit) return false
    for (const wait of waits.slice(rows.at(-1)?.position)) wait.isDue = true
    return true
  }

  #wake(): void {
    for (const loop of this.#loops) loop.wake()
  }
}
