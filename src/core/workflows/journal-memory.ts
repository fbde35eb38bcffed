/**
 * Shares a worker's memory among the runs with large journals. It does no I/O.
 *
 * A run that does not fit returns to the queue, where another worker can take it, and asks again when it is next
 * claimed. Waiting in its slot was rejected, because it would hold up the short runs of its workflow.
 *
 * Invariants:
 *   large-journals-share-a-budget: The large journals in progress exceed the budget only if there is just one, or until
 *     their steps in flight have ended.
 *   large-runs-take-turns: Runs are admitted in the order in which they have first asked. While one waits, each run in
 *     progress gives up its memory after its turn.
 */
import { LARGE_MEMORY_BYTES } from './journal-size.ts'

/** When a run that was refused asks again. */
export const MEMORY_RETRY_MS = 1_000

/** A run that has not asked for this long has ended, or has gone to another worker. */
const WAITING_MS = 5_000

/** It is long compared with the replay of a full journal, which each turn costs. */
const TURN_MS = 30_000

interface Share {
  readonly bytes: number
  /** When the run was admitted, or has last asked. */
  readonly atMs: number
}

/** Runs are identified by the IDs of their rows, and times are monotonic. */
export class JournalMemory {
  readonly #budgetBytes: number
  readonly #admitted = new Map<string, Share>()
  readonly #waiting = new Map<string, Share>()

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes
  }

  /** What the runs in progress leave for the journals that are kept. */
  get freeBytes(): number {
    let free = this.#budgetBytes
    for (const { bytes } of this.#admitted.values()) free -= bytes
    return free
  }

  /** Returns true if a run may load its journal now. It must then call `release`. */
  admit(id: string, bytes: number, nowMs: number): boolean {
    if (bytes < LARGE_MEMORY_BYTES) return true
    this.#forgetAbsent(nowMs)
    let ahead = 0
    for (const [other, share] of this.#waiting) {
      if (other === id) break
      ahead += share.bytes
    }
    const isAlone = this.#admitted.size === 0 && ahead === 0
    if (!isAlone && ahead + bytes > this.freeBytes) {
      this.#waiting.set(id, { bytes, atMs: nowMs })
      return false
    }
    this.#waiting.delete(id)
    this.#admitted.set(id, { bytes, atMs: nowMs })
    return true
  }

  /** Notes the size of a run in progress. Returns false if it has to start no further step, and give up its slot. */
  grow(id: string, bytes: number, nowMs: number): boolean {
    if (bytes < LARGE_MEMORY_BYTES) return true
    const atMs = this.#admitted.get(id)?.atMs ?? nowMs
    this.#admitted.set(id, { bytes, atMs })
    this.#forgetAbsent(nowMs)
    if (this.#waiting.size > 0 && nowMs - atMs >= TURN_MS) return false
    // The earliest runs that fit go on.
    let used = 0
    for (const [other, share] of this.#admitted) {
      if (other === id) break
      used += share.bytes
    }
    return used === 0 || used + bytes <= this.#budgetBytes
  }

  release(id: string): void {
    this.#admitted.delete(id)
  }

  #forgetAbsent(nowMs: number): void {
    for (const [id, { atMs }] of this.#waiting)
      if (nowMs - atMs > WAITING_MS) this.#waiting.delete(id)
  }
}
