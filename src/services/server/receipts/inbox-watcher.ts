/**
 * Waits for the inbox rows of events, which any instance of the service may commit.
 *
 * Invariants:
 *   inbox-waiters-share-one-statement: All waiters share at most one statement at a time on each database, and hold no
 *     connection.
 *   inbox-shards-are-polled-separately: Each shard is polled separately, so one that is down delays only those whose
 *     rows it may have. A row on any shard proves the effect, because a move copies the two together.
 *   idle-watcher-runs-nothing: Nothing runs while there is no waiter.
 */
import { Wakeup } from '../../../core/base/async/wakeup.ts'
import type { Database } from '../../../core/db/database.ts'
import { whenVisible } from '../../../core/db/distribution.ts'
import type { ServiceContext } from '../../context/service-context.ts'
import { captureContext } from '../../../core/telemetry/context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'

/** The interval is a quarter of the youngest waiter's age, within these bounds. */
const POLL_MS = { min: 5, max: 100 }

/** How long a waiter that awaits nothing waits for the other shards, once one has answered. */
const SLOW_SHARD_MS = 500

interface Waiter {
  readonly sinceMs: number
  readonly missing: Set<string>
  readonly awaited: readonly string[]
  /** The databases that have not been asked for it yet. */
  readonly unasked: Set<Database>
  readonly done: Wakeup
}

/** Watches the inbox of one service. Create it outside of any request. */
export class InboxWatcher {
  readonly #context: ServiceContext
  readonly #waiters = new Set<Waiter>()
  readonly #polling = new Map<Database, Wakeup>()
  /** A poll outlives the request that starts it, so it must not join that request's trace. */
  readonly #startPolling = captureContext()((database: Database) => void this.#poll(database))

  constructor(context: ServiceContext) {
    this.#context = context
  }

  /** Looks for all `ids`, waits for those in `awaited`, and returns the ones that were not found. */
  async findMissing(
    ids: readonly string[],
    awaited: readonly string[],
    timeoutMs: number,
  ): Promise<ReadonlySet<string>> {
    const missing = new Set(ids)
    if (missing.size === 0) return missing
    const { database, shards, world } = this.#context
    const unasked = new Set(shards?.all.map(({ context }) => context.database) ?? [database])
    const waiter = {
      sinceMs: world.clock.monotonicMs(),
      missing,
      awaited,
      unasked,
      done: new Wakeup(),
    }
    this.#waiters.add(waiter)
    for (const each of unasked) {
      const wakeup = this.#polling.get(each)
      if (wakeup === undefined) this.#startPolling(each)
      else wakeup.signal()
    }
    await waiter.done.wait(world.timers, timeoutMs)
    this.#waiters.delete(waiter)
    // A statement that is still running must not change the result.
    return new Set(missing)
  }

  async #poll(database: Database): Promise<void> {
    const { clock, timers } = this.#context.world
    const wakeup = new Wakeup()
    this.#polling.set(database, wakeup)
    let hasFailed = false
    let polledAtMs = -Infinity
    while (this.#waiters.size > 0) {
      // A new waiter is looked up at once, but does not make the others poll faster than the bound.
      const isDue = clock.monotonicMs() - polledAtMs >= POLL_MS.min
      if (isDue) polledAtMs = clock.monotonicMs()
      const batch = [...this.#waiters].filter(({ unasked }) => isDue || unasked.has(database))
      try {
        const found = await whenVisible(database, findRows(database, batch), ({ size }) => size > 0)
        this.#record(database, batch, found)
      } catch (error) {
        if (!hasFailed) reportError(this.#context, 'wait for events', error)
        hasFailed = true
        this.#record(database, batch, new Set())
      }
      const youngest = [...this.#waiters].at(-1)
      if (youngest === undefined) break
      const delayMs = (clock.monotonicMs() - youngest.sinceMs) / 4
      await wakeup.wait(timers, Math.min(POLL_MS.max, Math.max(POLL_MS.min, delayMs)))
    }
    this.#polling.delete(database)
  }

  #record(database: Database, batch: readonly Waiter[], found: ReadonlySet<string>): void {
    const nowMs = this.#context.world.clock.monotonicMs()
    for (const waiter of batch) {
      const { missing, awaited, unasked, done } = waiter
      unasked.delete(database)
      for (const id of missing) if (found.has(id)) missing.delete(id)
      const isAsking = unasked.size > 0 && nowMs - waiter.sinceMs < SLOW_SHARD_MS
      if (missing.size > 0 && (isAsking || awaited.some((id) => missing.has(id)))) continue
      this.#waiters.delete(waiter)
      done.signal()
    }
  }
}

async function findRows(
  database: Database,
  batch: readonly Waiter[],
): Promise<ReadonlySet<string>> {
  if (batch.length === 0) return new Set()
  const { rows } = await database.query<{ id: string }>(
    `select id from hf.inbox where id = any($1::uuid[]) and state = 'done'`,
    [batch.flatMap(({ missing }) => Array.from(missing))],
    { isLosable: true },
  )
  return new Set(rows.map(({ id }) => id.replaceAll('-', '')))
}
