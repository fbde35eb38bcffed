/**
 * Who may go on while others are off the engine: what PostgreSQL would allow, and one session cannot show, has to wait.
 */
import type { Code } from './stored-routines.ts'
import type { Desk } from './session-state.ts'
import type { Kept } from './prepared-transactions.ts'
import type { Snapshots } from './snapshots.ts'
import type { Traits } from './classify-statement.ts'
import type { Turn } from './transaction-state.ts'

/** The rules of one engine. */
export class Rules {
  /** Who is off, and would not notice what others write. */
  frail: Turn | undefined
  readonly #code: Code
  readonly #desk: Desk
  readonly #kept: Kept
  readonly #snapshots: Snapshots

  constructor(code: Code, desk: Desk, kept: Kept, snapshots: Snapshots) {
    this.#code = code
    this.#desk = desk
    this.#kept = kept
    this.#snapshots = snapshots
  }

  /** True if the statement would be in the way of somebody who is off. */
  hasToWait(turn: Turn, traits: Traits, writes: boolean): boolean {
    const { claims, isStrict, locksSession, keepsSnapshot, stays } = traits
    if (locksSession && this.#desk.isFullFor(turn)) return true
    // Whoever keeps the engine from now on would keep those out who commit, and may need their locks.
    if (stays && turn.makesRoom && this.#kept.committing.length > 0) return true
    // What commits now must not be in a snapshot that can be kept only from now on.
    const isFirst = !this.#snapshots.isPinned && (keepsSnapshot || turn.keepsSnapshot)
    if (isFirst && this.#kept.committing.length > 0) return true
    if (this.frail !== undefined && this.frail !== turn)
      return writes || isStrict || turn.hasWritten
    const begins = writes && !claims && !turn.hasWritten && turn.state !== 'none'
    return begins && this.#kept.isFull
  }

  /** True if the statement may need a lock of somebody who is off. */
  mayWait({ steers, onlyReads }: Traits): boolean {
    return !steers && !onlyReads && (!this.#kept.isEmpty || this.#desk.hasLockers)
  }

  /** True if a statement outside of a transaction shall meet others at its COMMIT. */
  meetsOthers(traits: Traits, text: string, writes: boolean): boolean {
    const { isOfUser, stays } = traits
    return isOfUser && !stays && !this.#kept.isFull && this.decides(traits, text, writes)
  }

  /** True if what the statement writes depends on what others have written, and its answer need not show it. */
  decides({ isFrail }: Traits, text: string, writes: boolean): boolean {
    return isFrail || (writes && this.#code.readsBehind(text))
  }

  /** True if the statement has decided and written, though somebody had who commits later. */
  overtakes({ isFrail }: Turn, { writes }: Traits): boolean {
    return writes && isFrail && this.#kept.committing.length > 0
  }

  /**
   * True if whoever has a lock has only to commit. Of those who emit events with one key nothing is asked but that they
   * commit in this order, so that this one need not wait before.
   */
  isNext(turn: Turn, { emits }: Traits): boolean {
    const areCommitting = this.#kept.hasOnly(new Set(this.#kept.committing))
    return emits && turn.isFrail && !turn.stays && areCommitting && !this.#desk.hasLockers
  }
}
