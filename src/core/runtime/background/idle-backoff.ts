/**
 * Replaces the polls of a service's idle workers with one shared statement (ADR 0051).
 *
 * A worker that has had nothing to do for `IDLE_AFTER_MS` sleeps, and leaves a SQL expression for the
 * time at which it next has work. One probe evaluates the expressions of all sleeping workers.
 *
 * Invariants:
 *   wakeup-ends-idle-sleep: A wakeup ends the sleep at once, so work that this process creates is not delayed.
 *   probes-find-outside-work: Work that is scheduled for later starts on time if a probe has seen it. Any other work is
 *     found within `PROBE_MS`, unless probes are slow.
 *   failed-probe-wakes-every-worker: A failed probe wakes every worker, which then handles and reports the failure as
 *     usual.
 *   woken-workers-poll-normally: A worker that was woken polls normally for `IDLE_AFTER_MS`, so a wrong expression
 *     cannot cause more load than no backoff would.
 */
import type { Database } from '../../db/database.ts'
import { Deadline } from '../../base/time/deadline.ts'
import type { World } from '../../base/world/world.ts'
import type { Wakeup } from '../../base/async/wakeup.ts'

const IDLE_AFTER_MS = 5_000

/** With the heartbeats every 10 seconds, this stays below one round trip every 2 seconds. */
const PROBE_MS = 4_000

/** The delay after a probe is at least this multiple of its time on the server, up to `PROBE_MS_MAX`. */
const DELAY_FACTOR = 20
const PROBE_MS_MAX = 15_000

/**
 * Returns a SQL expression of type `timestamptz`: when the worker next has work, or null if never.
 * `bind` adds a parameter and returns its placeholder.
 */
export type DueAt = (bind: (value: unknown) => string) => string

/** Work that continues during a sleep. */
export interface Chore {
  readonly dueInMs: () => number
  readonly run: () => Promise<void>
}

type Timing = Pick<World, 'clock' | 'timers'>

/** The idle state of one worker. */
export class IdleBackoff {
  readonly #database: Database
  readonly #world: Timing
  #idleAt: Deadline

  constructor({ database, world }: { readonly database: Database; readonly world: Timing }) {
    this.#database = database
    this.#world = world
    this.#idleAt = Deadline.in(world.clock, IDLE_AFTER_MS)
  }

  /** True if the worker should sleep. Polling an embedded database costs no server anything. */
  get isIdle(): boolean {
    return !this.#database.exclusive && this.#idleAt.hasPassed()
  }

  /** Records that the worker has work. */
  markBusy(): void {
    this.#idleAt = Deadline.in(this.#world.clock, IDLE_AFTER_MS)
  }

  /** Waits until `wakeup` is signaled or work is due. */
  async sleep(wakeup: Wakeup, dueAt: DueAt, chore?: Chore): Promise<void> {
    const probe = probes.getOrInsertComputed(
      this.#database,
      () => new Probe(this.#database, this.#world),
    )
    const unwatch = probe.watch({ dueAt, wakeup })
    try {
      while (!(await wakeup.wait(this.#world.timers, Math.max(1, chore?.dueInMs() ?? 60_000))))
        await chore?.run()
    } finally {
      unwatch()
      this.markBusy()
    }
  }
}

// The key is the database object, which the workers of one service share.
const probes = new WeakMap<Database, Probe>()

interface Sleeper {
  readonly dueAt: DueAt
  readonly wakeup: Wakeup
}

/** What a probe has found for one sleeper, and how long the server had worked on the probe by then. */
interface Finding {
  readonly dueInMs: number | null
  readonly serverMs: number
}

class Probe {
  readonly #database: Database
  readonly #world: Timing
  readonly #sleepers = new Set<Sleeper>()
  #cancelTimer = (): void => {}
  #isRunning = false

  constructor(database: Database, world: Timing) {
    this.#database = database
    this.#world = world
  }

  watch(sleeper: Sleeper): () => void {
    this.#sleepers.add(sleeper)
    this.#schedule(0)
    return () => {
      this.#sleepers.delete(sleeper)
      if (this.#sleepers.size === 0) this.#cancelTimer()
    }
  }

  #schedule(delayMs: number): void {
    this.#cancelTimer()
    if (this.#isRunning || this.#sleepers.size === 0) return
    this.#cancelTimer = this.#world.timers.after(delayMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    const sleepers = [...this.#sleepers]
    this.#isRunning = true
    const findings = await this.#query(sleepers).catch(() =>
      sleepers.map(() => ({ dueInMs: 0, serverMs: 0 })),
    )
    this.#isRunning = false
    const serverMs = findings.at(-1)?.serverMs ?? 0
    let delayMs = Math.min(Math.max(PROBE_MS, Math.ceil(DELAY_FACTOR * serverMs)), PROBE_MS_MAX)
    for (const sleeper of this.#sleepers) {
      const index = sleepers.indexOf(sleeper)
      const ms = findings[index]?.dueInMs ?? Infinity
      if (index < 0) delayMs = 0
      else if (ms <= 0) sleeper.wakeup.signal()
      else delayMs = Math.min(delayMs, Math.ceil(ms))
    }
    this.#schedule(delayMs)
  }

  async #query(sleepers: readonly Sleeper[]): Promise<readonly Finding[]> {
    const params: unknown[] = []
    const times = sleepers.map(({ dueAt }) => dueAt((value) => `$${params.push(value)}`))
    // Subtracting the timestamps themselves would fail for an infinite one.
    const text = `
      select (extract(epoch from due_at)::float8 - extract(epoch from now())::float8) * 1000 as "dueInMs",
        extract(epoch from clock_timestamp() - now())::float8 * 1000 as "serverMs"
      from unnest(array[${times.join(', ')}]::timestamptz[]) with ordinality as each(due_at, place)
      order by place`
    const [result] = await this.#database.queryAll([{ text, params, isStandalone: true }])
    // The query determines the row type.
    return (result?.rows ?? []) as readonly Finding[]
  }
}
