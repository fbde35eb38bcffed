/**
 * Saves the checkpoints of concurrent sagas in one statement, so that they share a commit.
 *
 * A checkpoint is written at once if no write is in progress, and otherwise with the next one. No
 * timer delays it. The checkpoint of a local step does not pass through here, because it belongs to
 * that step's transaction.
 *
 * Invariants:
 *   G1. A caller continues only after its checkpoint has been committed, and each row is compared
 *       with its own claim.
 *   G2. A saga whose row is locked, or whose checkpoint the database rejects, neither blocks nor
 *       fails the others.
 *   G3. If it is unknown whether a group was saved, none of its checkpoints is written again.
 */
import type { Database } from '../../db/index.ts'
import { isHoldfastError } from '../../base/errors/index.ts'
import {
  type Checkpoint,
  type Guard,
  isArchiving,
  save,
  saveUnlocked,
  type Write,
} from './store.ts'

interface PendingWrite extends Write {
  readonly resolve: (isSaved: boolean) => void
  readonly reject: (error: unknown) => void
}

/** Writes the checkpoints of one saga name. The worker's slots bound the size of a group. */
export class CheckpointWriter {
  readonly #database: Database
  #pending: PendingWrite[] = []
  #isWriting = false

  constructor(database: Database) {
    this.#database = database
  }

  /**
   * Saves a checkpoint, or returns false if the claim is lost or the saga changed. In a sharded
   * service, `current` follows the saga's bucket to another shard.
   *
   * @throws HF_DB_*
   */
  async save(
    guard: Guard,
    checkpoint: Checkpoint,
    current: Database = this.#database,
  ): Promise<boolean> {
    if (isArchiving(checkpoint)) return save(current, { guard, checkpoint })
    const isSaved = await new Promise<boolean>((resolve, reject) => {
      this.#pending.push({ guard, checkpoint, resolve, reject })
      if (!this.#isWriting) void this.#writePending()
    })
    // The group may have skipped the row. Alone, it can wait for its lock or get its own error.
    return isSaved || save(current, { guard, checkpoint })
  }

  async #writePending(): Promise<void> {
    this.#isWriting = true
    while (this.#pending.length > 0) {
      const group = this.#pending
      this.#pending = []
      try {
        const saved = await saveUnlocked(this.#database, group)
        for (const write of group) write.resolve(saved.has(write))
      } catch (error) {
        const isRejected =
          isHoldfastError(error, 'HF_DB_STATEMENT_FAILED') && error.effect === 'none'
        for (const write of group) {
          if (isRejected) write.resolve(false)
          else write.reject(error)
        }
      }
    }
    this.#isWriting = false
  }
}
