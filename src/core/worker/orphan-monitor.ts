/**
 * Looks for orphaned work (`core/queue/orphans.ts`), logs it, and keeps the result for the metrics.
 *
 * Invariants:
 *   orphans-need-two-searches: Work is reported only if two searches in a row have found it. After a database outage
 *     every heartbeat is old, and this gives the other workers time to send theirs. It also covers a deploy that stops
 *     before it starts.
 *   orphan-logs-are-rate-limited: While a name stays orphaned, an instance logs it once in `REPEAT_MS`.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { findOrphanedWork, type OrphanedWork, type OrphanSource } from '../queue/orphans.ts'

const SEARCH_MS = 30_000
const REPEAT_MS = 600_000

/** An old snapshot makes a search slow. The delay after a search is at least this multiple of its duration. */
const DELAY_FACTOR = 50

/** Watches one database. */
export class OrphanMonitor implements BackgroundWorker {
  readonly #context: Runtime
  readonly #sources: readonly OrphanSource[]
  readonly #loop: BackgroundLoop
  /** The names that the last search has found, each with the monotonic time from which it may be logged. */
  #logFromMs = new Map<string, number>()
  #confirmed: readonly OrphanedWork[] = []

  constructor(context: Runtime, sources: readonly OrphanSource[]) {
    this.#context = context
    this.#sources = sources
    this.#loop = new BackgroundLoop(context, {
      name: 'orphaned work',
      step: () => this.#search(),
      abandonMs: 1_000,
    })
  }

  /** The orphaned work that the last two searches have found. */
  get counts(): readonly Pick<OrphanedWork, 'name' | 'count'>[] {
    return this.#confirmed.map(({ name, count }) => ({ name, count }))
  }

  start(): void {
    this.#loop.start(SEARCH_MS)
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #search(): Promise<number> {
    const { database, world } = this.#context
    const startedMs = world.clock.monotonicMs()
    const found = await findOrphanedWork(database, this.#sources).catch((error: unknown) => {
      if (!this.#loop.isStopping) this.#loop.report(error)
      return []
    })
    const nowMs = world.clock.monotonicMs()
    const previous = this.#logFromMs
    this.#logFromMs = new Map(found.map(({ name }) => [name, previous.get(name) ?? nowMs]))
    this.#confirmed = found.filter(({ name }) => previous.has(name))
    for (const { name, detail, fix } of this.#confirmed) {
      if (nowMs < (previous.get(name) ?? nowMs)) continue
      this.#logFromMs.set(name, nowMs + REPEAT_MS)
      // The log has only an error's message, so the fix is part of that.
      this.#loop.report(new HoldfastError('HF_WORK_ORPHANED', { detail: `${detail}. ${fix}` }))
    }
    return Math.min(Math.max(SEARCH_MS, DELAY_FACTOR * (nowMs - startedMs)), REPEAT_MS)
  }
}
