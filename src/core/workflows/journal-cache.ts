/**
 * Keeps the long journals of runs that have given up their slots. On a busy worker, a run does that after every slow
 * step, and would otherwise read all of its earlier results again.
 *
 * A journal is used only if the run's row is exactly as this worker has saved it. The count of saves alone would not
 * show that, because a failover can lose a save.
 */
import type { Journal } from './journal.ts'

/** Bounds the length of all kept journals as JSON. */
const CHARS_MAX = 32 * 1024 * 1024

/** The columns of a run's row that identify one state of its journal. */
interface Revision {
  readonly id: string
  readonly commits: number
  readonly checkpoint: string | null
}

/** The journals of one database. When it is full, the oldest is dropped. */
export class JournalCache {
  readonly #kept = new Map<
    string,
    Revision & { readonly journal: Journal; readonly chars: number }
  >()
  #chars = 0

  /** Keeps a journal that has been saved, unless the next claim returns all of it anyway. */
  keep(saved: Revision, journal: Journal): void {
    if (!journal.hasArchive) return
    const chars = JSON.stringify(journal.entries).length
    this.#drop(saved.id)
    this.#kept.set(saved.id, { ...saved, journal, chars })
    this.#chars += chars
    for (const id of this.#kept.keys()) {
      if (this.#chars <= CHARS_MAX) break
      this.#drop(id)
    }
  }

  /** Removes the journal of a claimed run, and returns it if it is still current. */
  take({ id, commits, checkpoint }: Revision): Journal | undefined {
    const kept = this.#kept.get(id)
    this.#drop(id)
    return kept?.commits === commits && kept.checkpoint === checkpoint
      ? kept.journal.copy()
      : undefined
  }

  #drop(id: string): void {
    this.#chars -= this.#kept.get(id)?.chars ?? 0
    this.#kept.delete(id)
  }
}
