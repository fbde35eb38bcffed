/**
 * The limits of one cycle of a run. They exist because a worker holds the whole journal in memory, and replays it.
 *
 * Invariant:
 *   full-runs-can-be-rescued: A run can be parked at a limit in the middle of a turn, and has to finish that turn
 *     before it can reach a `w.again` that a deploy has added. So each way to add one opens a reserve above the limits,
 *     and the entries of `w.since` are never refused.
 */
import type { Journal } from './journal.ts'
import { workflowValues } from './values.ts'

const MIB = 1024 * 1024

/** `entries` also counts those of `w.since`. `output-writer.ts` enforces `chunks`. */
export const CYCLE_MAX = {
  steps: 20_000,
  entries: 100_000,
  bytes: 67_108_864,
  chunks: 100_000,
} as const

/** From this share of a limit on, `w.isNearLimit` is true. Each run records its answer, so a release may change it. */
const NEAR_RATIO = 0.75

/** The size of each reserve, as a share of the limits. */
const RESERVE_RATIO = 0.125

/** The steps that have already started can add 1 MiB each to a journal that is full, up to this share of its limit. */
const PARALLEL_RATIO = 1.5

/** A result of at most this length is always accepted, because the number of steps bounds their sum. */
const SMALL_CHARS_MAX = 1_000

/** Returns the largest share of a limit that a journal uses, if it had some more steps. */
function usageOf({ stepCount, size, bytes }: Journal, newSteps: number): number {
  return Math.max(
    (stepCount + newSteps) / CYCLE_MAX.steps,
    (size + newSteps) / CYCLE_MAX.entries,
    bytes / CYCLE_MAX.bytes,
  )
}

/** True if the function should begin a new cycle soon. */
export function isNearLimit(journal: Journal): boolean {
  const { chunks = 0 } = journal.header
  return Math.max(usageOf(journal, 0), chunks / CYCLE_MAX.chunks) >= NEAR_RATIO
}

/** @throws HF_WORKFLOW_INVALID if a journal has no room for a new step (full-runs-can-be-rescued). */
export function assertRoomFor(step: string, journal: Journal, reserves: number): void {
  if (usageOf(journal, 1) <= 1 + reserves * RESERVE_RATIO) return
  throw workflowValues.invalidValue(
    `Step '${step}' exceeds the limit of ${CYCLE_MAX.steps} steps and ${CYCLE_MAX.bytes / MIB} MiB per cycle. ` +
      'Begin each turn of the loop with `if (w.isNearLimit()) return w.again(input)`, and deploy. ' +
      'This run then continues too. For many items, use `w.fanOut`',
  )
}

/**
 * Estimates the memory of a journal and its function. Each result is there as text, and the function may keep its
 * parsed copy. A step also has its entry, its request and its closures.
 */
export function memoryBytesOf({ bytes, size }: Journal): number {
  return 3 * bytes + 2_000 * size
}

/** A journal that needs less memory is not counted or treated specially. The number of slots bounds their sum. */
export const LARGE_MEMORY_BYTES: number = 2 * MIB

/** The SQL for the `memoryBytesOf` the journal in a row of `hf.job`, or 0 unless it is large. */
export const MEMORY_BYTES_SQL = `coalesce((checkpoint->>'memoryBytes')::float8, 0)`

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
    const bytesMax = CYCLE_MAX.bytes * PARALLEL_RATIO
    if (bytes > bytesMax)
      throw workflowValues.invalidValue(
        `its result would give the cycle more than ${bytesMax} bytes of results, which is the limit. ` +
          'Save the results elsewhere, and return their IDs',
      )
    this.#bytes = bytes
  }
}
