/**
 * The history type: a record of the operations that clients invoked, with their times and results.
 *
 * Each operation is an interval, and it took effect at an unobserved instant between its invocation
 * and its completion. An operation without a completion may take effect at any time after its
 * invocation, or never, because a lost response does not imply failure.
 *
 * Invariants:
 *   completion-follows-invocation: A completion never precedes its invocation.
 *   effectless-operations-are-omitted: An operation that definitely had no effect is omitted from the history.
 *   history-uses-one-clock: Times come from one clock shared by all clients, or are line numbers in one log.
 */

/** The result that the client received, and when it received it. */
export interface Completion<Output> {
  readonly at: number
  readonly output: Output
}

/** One operation invoked by one client. */
export interface Operation<Input, Output> {
  /** The client that invoked the operation. It is used only in reports. */
  readonly process: string
  readonly invokedAt: number
  readonly input: Input
  /**
   * Absent if the outcome is unknown, in which case the operation may take effect at any later
   * time, or never.
   */
  readonly completion?: Completion<Output> | undefined
}

/** The operations on one or more objects, in any order. */
export type History<Input, Output> = readonly Operation<Input, Output>[]

/** The longest history that can be checked, chosen to fit comfortably in memory. */
export const HISTORY_LENGTH_MAX = 1_000_000

/**
 * Validates the length of a history and the times of its operations.
 *
 * @throws RangeError with the invalid operation and its times, or the exceeded limit.
 */
export function validateHistory(history: History<unknown, unknown>): void {
  if (history.length > HISTORY_LENGTH_MAX)
    throw new RangeError(
      `the history has ${history.length} operations, but the limit is ${HISTORY_LENGTH_MAX}; record fewer, or check each key separately`,
    )
  for (const [index, { process, invokedAt, completion }] of history.entries()) {
    const isOrdered = completion === undefined || completion.at >= invokedAt
    if (Number.isNaN(invokedAt) || !isOrdered)
      throw new RangeError(
        `operation ${index} of process ${process} has invalid times: it was invoked at ${invokedAt} and completed at ${completion?.at}`,
      )
  }
}
