/**
 * Saves the journals of concurrent runs in one statement, so that they share a commit.
 *
 * A save is written at once if no write is in progress, and otherwise with the next one. No timer delays it.
 * A run whose row is locked, or whose save the database rejects, neither blocks nor fails the others.
 */
import type { Database } from '../../db/index.ts'
import { type Save, saveGroup } from './store.ts'

interface PendingSave extends Save {
  readonly resolve: (isSaved: boolean) => void
}

/** The group commit of one database. The worker's slots bound the size of a group. */
export class GroupCommit {
  readonly #database: Database
  #pending: PendingSave[] = []
  #isWriting = false

  constructor(database: Database) {
    this.#database = database
  }

  /**
   * Applies a save with the next group. Returns false if it may not have been applied. The caller then
   * repeats the save on its own, where it can wait for its row's lock or receive its own error.
   */
  save(save: Save): Promise<boolean> {
    return new Promise((resolve) => {
      this.#pending.push({ ...save, resolve })
      if (!this.#isWriting) void this.#writePending()
    })
  }

  async #writePending(): Promise<void> {
    this.#isWriting = true
    while (this.#pending.length > 0) {
      const group = this.#pending
      this.#pending = []
      const saved = await saveGroup(this.#database, group).catch((): PendingSave[] => [])
      for (const each of group) each.resolve(saved.includes(each))
    }
    this.#isWriting = false
  }
}
