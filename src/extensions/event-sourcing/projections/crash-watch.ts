/**
 * Finds an event whose projection crashes the process, for example by exhausting the heap.
 *
 * A process cannot record why it died, so a batch is counted as a crash before it runs. That costs a
 * commit, so it is done only for a process's first batch, which is the one that repeats in a crash loop,
 * and after a crash has been counted.
 *
 * Invariants:
 *   crash-makes-events-apply-singly: After a counted crash, the events of one batch are applied singly, each announced.
 *   crash-counts-against-one-projection: The projections of a worker apply such events one at a time, so a crash counts
 *     against one.
 *   repeated-crashes-park-the-projection: After CRASHES_MAX in a row, the projection is parked: it makes one attempt
 *     per hour, or when an operator retries it.
 */
import type { Checkpoint } from './checkpoint.ts'

const CRASHES_MAX = 4

/** A parked projection still resumes on its own after a fix, or if it was not the cause. */
export const PARKED: { readonly delayMs: number; readonly crashes: number } = {
  delayMs: 3_600_000,
  crashes: CRASHES_MAX - 1,
}

/** The watch that has the turn under `crash-counts-against-one-projection`. The projectors of a worker share it. */
export interface Turn {
  holder?: CrashWatch | undefined
}

/** What a projector does with the events that it has read. */
export type Verdict = 'apply' | 'announce' | 'wait' | 'park'

/** The crash detection of one projector. It does no I/O. */
export class CrashWatch {
  /** The revision of the checkpoint after this projector's announcement. */
  announced: string | undefined
  readonly #batchSize: number
  readonly #turn: Turn
  #hasSurvived = false
  #suspectEvents = 0

  constructor(batchSize: number, turn: Turn) {
    this.#batchSize = batchSize
    this.#turn = turn
  }

  /** Returns true if the next batch must have one event (crash-makes-events-apply-singly). */
  isSuspect({ crashes, revision }: Checkpoint): boolean {
    if (crashes > 0 && revision !== this.announced) this.#suspectEvents = this.#batchSize
    return this.#suspectEvents > 0
  }

  /** Decides about a batch that has events. */
  decide({ crashes, revision }: Checkpoint): Verdict {
    if (revision === this.announced) return 'apply'
    if (this.#hasSurvived && this.#suspectEvents === 0) return 'apply'
    if (crashes >= CRASHES_MAX) return 'park'
    if (this.#suspectEvents > 0 && (this.#turn.holder ??= this) !== this) return 'wait'
    this.announced = String(BigInt(revision) + 1n)
    return 'announce'
  }

  /** Records that the projection's code has returned or thrown. */
  recordSurvival(): void {
    this.#hasSurvived = true
    this.#suspectEvents = Math.max(0, this.#suspectEvents - 1)
  }

  /** Lets other projections take their turn. */
  endTurn(): void {
    if (this.#turn.holder === this) this.#turn.holder = undefined
  }
}
