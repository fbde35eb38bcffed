/**
 * Keeps the long journals of runs that have given up their slots. A run does that for every wait, and on a busy worker
 * after every slow step. It would otherwise read all of its earlier results again.
 *
 * A journal is used only if the run's row is exactly as this worker has saved it. The count of saves alone would not
 * show that, because a repair does not count as one, and a failover can lose one.
 */
import type { Journal } from './journal.ts'
import type { Entry } from './states.ts'

/** Bounds the memory of all kept journals. */
const BYTES_MAX = 64 * 1024 * 1024

/** Entries are never modified, so each is measured only once. */
const bytesByEntry = new WeakMap<Entry, number>()

/** A character takes up to two bytes. */
const measure = (entry: Entry): number => 2 * JSON.stringify(entry).length

/** The columns of a run's row that identify one state of its journal. */
interface Revision {
  readonly id: string
  /** Tells the run from an erased or expired one that had the same ID. */
  readonly enqueuedAtMs: number
  readonly commits: number
  readonly checkpoint: string | null
}

/** The journals of one database. When it is full, the oldest is dropped. */
export class JournalCache {
  readonly #kept = new Map<
    string,
    Revision & { readonly journal: Journal; readonly bytes: number }
  >()
  #bytes = 0

  /** Keeps a journal that has been saved, unless the next claim returns all of it anyway. */
  keep({ id, enqueuedAtMs, commits, checkpoint }: Revision, journal: Journal): void {
    if (!journal.hasArchive) return
    let bytes = 2 * (checkpoint?.length ?? 0)
    for (const entry of journal.entries) bytes += bytesByEntry.getOrInsertComputed(entry, measure)
    this.#drop(id)
    this.#kept.set(id, { id, enqueuedAtMs, commits, checkpoint, journal, bytes })
    this.#bytes += bytes
    for (const oldest of this.#kept.keys()) {
      if (this.#bytes <= BYTES_MAX) break
      this.#drop(oldest)
    }
  }

  /** Removes the journal of a claimed run, and returns it if it is still current. */
  take({ id, enqueuedAtMs, commits, checkpoint }: Revision): Journal | undefined {
    const kept = this.#kept.get(id)
    this.#drop(id)
    if (kept?.enqueuedAtMs !== enqueuedAtMs || kept.commits !== commits) return undefined
    return kept.checkpoint === checkpoint ? kept.journal.copy() : undefined
  }

  #drop(id: string): void {
    this.#bytes -= this.#kept.get(id)?.bytes ?? 0
    this.#kept.delete(id)
  }
}
