/**
 * Applies the writes of concurrent attempts with one statement, so that they share a commit.
 *
 * Invariants:
 *   no-timer-delays-a-write: No timer delays a write. It is sent with those that arrive at the same moment, or else
 *     with those that arrive while the previous group is being written.
 *   grouped-writes-have-own-fences: Each write has its own fence, and none runs code of the application.
 *   grouped-writes-fail-independently: A write whose row is locked or fenced, or that the database rejects, neither
 *     blocks nor fails the others. Whatever a group has not applied is repeated alone.
 */
import { drainMicrotasks } from '../base/world/promises.ts'
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'

/** A group takes no more writes once it has this many characters. The worker's slots bound their number. */
const GROUP_CHARS_MAX = 1_000_000

interface PendingWrite {
  readonly json: string
  readonly resolve: (isApplied: boolean) => void
}

/** The group commit of one statement on one database. */
export class GroupCommit {
  readonly #database: Database
  readonly #text: string
  readonly #pending: PendingWrite[] = []
  #isWriting = false

  /**
   * In the statement `text`, `$1` is a JSON array of writes. It must wait for no lock, and return the `position` of
   * each write that it has applied, counted from 1.
   */
  constructor(database: Database, text: string) {
    this.#database = database
    this.#text = text
  }

  /**
   * Applies a write with the next group. Returns false if it may not have been applied. The caller then
   * repeats the write on its own, where it can wait for its row's lock or receive its own error.
   */
  write(json: string): Promise<boolean> {
    return new Promise((resolve) => {
      this.#pending.push({ json, resolve })
      if (!this.#isWriting) void this.#writePending()
    })
  }

  async #writePending(): Promise<void> {
    this.#isWriting = true
    while (this.#pending.length > 0) {
      await drainMicrotasks()
      const group = this.#takeGroup()
      const params = [`[${group.map(({ json }) => json).join()}]`]
      const statement = { text: this.#text, params, isPlannedOnce: true }
      const result = await queryByIndex<{ position: number }>(this.#database, statement).catch(
        () => undefined,
      )
      const applied = new Set(result?.rows.map(({ position }) => position))
      for (const [index, { resolve }] of group.entries()) resolve(applied.has(index + 1))
    }
    this.#isWriting = false
  }

  #takeGroup(): PendingWrite[] {
    let chars = 0
    const last = this.#pending.findIndex(({ json }) => (chars += json.length) >= GROUP_CHARS_MAX)
    return this.#pending.splice(0, last < 0 ? Infinity : last + 1)
  }
}
