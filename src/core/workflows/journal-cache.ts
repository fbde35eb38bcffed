/**
 * Keeps the long journals of runs that have given up their slots, with their suspended functions. A run does that for
 * every wait, and on a busy worker after every slow step. It would otherwise read and replay all its earlier results.
 *
 * Invariants:
 *   kept-runs-match-their-rows: A journal is used only if the run's row is exactly as this worker has saved it. The
 *     count of saves alone would not show that, because a repair does not count as one, and a failover can lose one.
 *   kept-functions-equal-a-replay: A function continues only from the journal with which it was kept, and only if it
 *     has not moved meanwhile. It is not kept after a step has failed, because the attempt may have changed its
 *     variables.
 */
import type { Journal } from './journal.ts'
import { memoryBytesOf } from './journal-size.ts'
import type { Replay } from './replay.ts'

/** The bytes suffice for one journal at its limits. */
const KEPT_MAX = { runs: 1_000, bytes: 256 * 1024 * 1024 }

/** The columns of a run's row that identify one state of its journal. */
interface Revision {
  readonly id: string
  /** Tells the run from an erased or expired one that had the same ID. */
  readonly enqueuedAtMs: number
  readonly commits: number
  readonly checkpoint: string | null
}

/** A saved journal, and the function if it is at that point. */
export interface KeptRun {
  readonly journal: Journal
  readonly replay?: Replay | undefined
}

interface Kept extends Revision, KeptRun {
  readonly bytes: number
  readonly ending: Replay['ending']
}

/** The journals of one database. When it is full, the oldest is dropped. */
export class JournalCache {
  readonly #kept = new Map<string, Kept>()
  #bytes = 0

  /** Keeps a journal that has been saved, unless the next claim returns all of it anyway. */
  keep(
    { id, enqueuedAtMs, commits, checkpoint }: Revision,
    run: KeptRun,
    freeBytes: number = Infinity,
  ): void {
    const { journal } = run
    if (!journal.hasArchive) return
    const hasFailed = journal.failure !== undefined || journal.failing.length > 0
    const replay = hasFailed ? undefined : run.replay
    replay?.reportProgressTo(undefined)
    const bytes = memoryBytesOf(journal)
    const revision = { id, enqueuedAtMs, commits, checkpoint }
    this.#drop(id)
    this.#kept.set(id, { ...revision, journal, replay, bytes, ending: replay?.ending })
    this.#bytes += bytes
    this.shrink(Math.min(KEPT_MAX.bytes, freeBytes))
  }

  /** Removes the journal of a claimed run, and returns it if it is still current. */
  take({ id, enqueuedAtMs, commits, checkpoint }: Revision): KeptRun | undefined {
    const kept = this.#kept.get(id)
    this.#drop(id)
    if (kept?.enqueuedAtMs !== enqueuedAtMs || kept.commits !== commits) return undefined
    if (kept.checkpoint !== checkpoint) return undefined
    const { journal, replay, ending } = kept
    // A function that awaits a timer or I/O beside its steps can go on by itself.
    const hasMoved = replay?.problem !== undefined || replay?.ending !== ending
    return { journal: journal.copy(), replay: hasMoved ? undefined : replay }
  }

  /** Drops the oldest journals until the others need at most this much memory. */
  shrink(bytesMax: number): void {
    for (const oldest of this.#kept.keys()) {
      if (this.#bytes <= bytesMax && this.#kept.size <= KEPT_MAX.runs) break
      this.#drop(oldest)
    }
  }

  #drop(id: string): void {
    this.#bytes -= this.#kept.get(id)?.bytes ?? 0
    this.#kept.delete(id)
  }
}
