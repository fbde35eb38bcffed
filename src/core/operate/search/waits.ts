/**
 * Waits until jobs or runs have ended. A wait holds no connection.
 *
 * A client's waits learn of an end from its `ChangeFeed`, and poll in case that notification is lost.
 */
import { exponentialBackoffMs } from '../../base/async/exponential-backoff.ts'
import { Wakeup } from '../../base/async/wakeup.ts'
import { Deadline } from '../../base/time/deadline.ts'
import { type Duration, durationMs } from '../../base/time/duration.ts'
import type { World } from '../../base/world/world.ts'
import type { Executor } from '../../db/connection.ts'
import { OPTIMIZATION_FENCE } from '../../db/planner-hints.ts'
import type { ChangeFeed } from '../../jobs/change-feed.ts'
import { STAYS_PARKED_SQL } from '../../workflows/parking.ts'
import { currentContext } from '../../telemetry/context.ts'

/** The primary key of a row of `hf.job`. */
export type RowKey = readonly [name: string, tenant: string, id: string]

/** The growing interval at which a wait reads its own row. */
const READ_MS = { first: 50, max: 500 }

/** The growing interval at which an `EndWatcher` polls. Each new wait resets it. */
const WATCH_MS = { first: 10, max: 100 }

/** The part of a request's remaining time that a wait may use. The handler needs the rest. */
const DEADLINE_RATIO = 0.8

/** The circumstances of a wait. */
export interface WaitContext {
  readonly world: Pick<World, 'clock' | 'timers'>
  readonly abort?: { readonly aborted: boolean }
  /** Signals `wakeup` when the row may have ended or changed, until the function that it returns is called. */
  watch?(key: RowKey, wakeup: Wakeup, isEndOnly: boolean): () => void
  /** True if `watch` notices every end, and not only those in this process. */
  readonly seesAllEnds?: boolean
}

/** What a wait is for. */
export interface Awaited<Snapshot> {
  readonly timeout: Duration | undefined
  /** `previous` is the result of the last read. */
  read(previous: Snapshot | undefined): Promise<Snapshot | undefined>
  keyOf(found: Snapshot): RowKey
  isOver(found: Snapshot): boolean
  /** True if `isOver` can hold before the row has ended. */
  readonly mayEndEarly?: boolean
}

/** Returns the last read when it is over or missing, or when the time has passed. */
export async function waitFor<Snapshot>(
  context: WaitContext,
  awaited: Awaited<Snapshot>,
): Promise<Snapshot | undefined> {
  const { clock, timers } = context.world
  const allowedMs = (currentContext()?.deadline?.remainingMs() ?? Infinity) * DEADLINE_RATIO
  const deadline = Deadline.in(clock, Math.min(durationMs(awaited.timeout ?? '60s'), allowedMs))
  const isPolling = context.seesAllEnds !== true || awaited.mayEndEarly === true
  const wakeup = new Wakeup()
  let unwatch: (() => void) | undefined
  let found: Snapshot | undefined
  try {
    for (let reads = 0; ; reads += 1) {
      found = await awaited.read(found)
      if (found === undefined || awaited.isOver(found)) return found
      if (deadline.hasPassed() || context.abort?.aborted === true) return found
      unwatch ??= context.watch?.(awaited.keyOf(found), wakeup, awaited.mayEndEarly !== true)
      const delayMs = isPolling ? exponentialBackoffMs(READ_MS.first, reads, READ_MS.max) : 60_000
      await wakeup.wait(timers, Math.min(delayMs, deadline.remainingMs()))
    }
  } finally {
    unwatch?.()
  }
}

/** Returns a `watch` for waits that also poll by themselves. */
export function watchWith(feed: ChangeFeed): NonNullable<WaitContext['watch']> {
  return ([, , id], wakeup, isEndOnly) =>
    feed.follow({ id, isEndOnly, onChange: () => wakeup.signal() })
}

/** Selects the position from 1 of each `RowKey` in the JSON array $1 whose row has ended, stays parked or is gone. */
const SELECT_ENDED = `
  select position::text
  from json_array_elements($1::text::json) with ordinality as given(path, position)
  where not exists (
    select
    from hf.job
    where (name, tenant, id) = (path->>0, path->>1, (path->>2)::uuid)
      and expires_at is null
      and not ${STAYS_PARKED_SQL}
    ${OPTIMIZATION_FENCE}
  )`

/** Watches the rows of any number of waits with one statement at a time. It is idle while there are none. */
export class EndWatcher implements WaitContext {
  readonly world: WaitContext['world']
  readonly seesAllEnds = true
  readonly #executor: Executor
  readonly #findFeed: () => ChangeFeed | undefined
  readonly #waits = new Map<Wakeup, RowKey>()
  readonly #idle = new Wakeup()
  #polls = 0
  #isPolling = false

  constructor(
    world: WaitContext['world'],
    executor: Executor,
    findFeed: () => ChangeFeed | undefined,
  ) {
    this.world = world
    this.#findFeed = findFeed
    this.#executor = executor
  }

  watch(key: RowKey, wakeup: Wakeup, isEndOnly: boolean): () => void {
    this.#waits.set(wakeup, key)
    this.#polls = 0
    if (!this.#isPolling) void this.#poll()
    // If any row may have changed, one poll serves all waits.
    const onChange = (isNamed: boolean): void => (isNamed ? wakeup : this.#idle).signal()
    const unfollow = this.#findFeed()?.follow({ id: key[2], isEndOnly, onChange })
    return () => {
      unfollow?.()
      this.#waits.delete(wakeup)
      if (this.#waits.size === 0) this.#idle.signal()
    }
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    while (this.#waits.size > 0) {
      const delayMs = exponentialBackoffMs(WATCH_MS.first, this.#polls++, WATCH_MS.max)
      await this.#idle.wait(this.world.timers, delayMs)
      const [wakeups, keys] = [[...this.#waits.keys()], JSON.stringify([...this.#waits.values()])]
      if (wakeups.length === 0) break
      try {
        const { rows } = await this.#executor.query<{ position: string }>(SELECT_ENDED, [keys])
        for (const { position } of rows) wakeups[Number(position) - 1]?.signal()
      } catch {
        // Each wait reads its own row, and so throws the error to its caller if it lasts.
        for (const wakeup of wakeups) wakeup.signal()
      }
    }
    this.#isPolling = false
  }
}
