/**
 * Bounds the results of steps that run at the same time.
 *
 * The planner starts no step once a journal has 4 MiB. The steps that have already started can add 1 MiB each, and a
 * worker holds the whole journal in memory.
 */
import type { Journal } from './journal.ts'
import { workflowValues } from './values.ts'

const BYTES_MAX = 16_777_216

/** A result of at most this length is always accepted, because the number of steps bounds their sum. */
const SMALL_CHARS_MAX = 1_000

/** The size of the results in a journal, and of those that are about to be recorded in it. */
export class JournalSize {
  readonly #journalOf: () => Journal
  #bytes: number | undefined

  constructor(journalOf: () => Journal) {
    this.#journalOf = journalOf
  }

  /** Counts the text of a result. @throws HF_WORKFLOW_INVALID if the journal has no room for it. */
  add(result: string): void {
    if (result.length <= SMALL_CHARS_MAX) return
    this.#bytes ??= this.#journalOf().bytes
    const bytes = this.#bytes + Buffer.byteLength(result)
    if (bytes > BYTES_MAX)
      throw workflowValues.invalidValue(
        `its result would give the cycle more than ${BYTES_MAX} bytes of results, which is the limit. ` +
          'Save the results elsewhere, and return their IDs',
      )
    this.#bytes = bytes
  }
}

/**
 * Estimates the memory of a journal and its function. Each result is there as text, and the function may keep its
 * parsed copy. A step also has its entry, its request and its closures.
 */
export function memoryBytesOf({ bytes, size }: Journal): number {
  return 3 * bytes + 2_000 * size
}
