/**
 * Pairs the invocation and completion lines of a log into operations.
 *
 * Invariants:
 *   one-pending-invocation-per-process: A process has at most one pending invocation, and its next completion belongs
 *     to that invocation.
 *   pending-invocations-are-unknown: An invocation that is still pending at the end of the log has an unknown outcome.
 *   line-numbers-are-times: The time of an event is its line number, because a log records order but not duration.
 */
import { type History, type Operation } from '../../support/histories/history.ts'

/** One line of a log. */
export interface LogLine {
  /** The line number, starting at 1. */
  readonly number: number
  readonly process: string
  /** The operation name, such as `read` or `append`. */
  readonly f: string
}

/** Builds a history from a log, one line at a time. */
export class HistoryBuilder<Input, Output> {
  readonly #operations: Operation<Input, Output>[] = []
  /** The name of each operation in `#operations`. */
  readonly #names: string[] = []
  /** The index in `#operations` of each process's pending invocation. */
  readonly #pending = new Map<string, number>()
  readonly #discarded = new Set<number>()

  /** Records an invocation. @throws RangeError if the process already has one pending. */
  invoke({ number, process, f }: LogLine, input: Input): void {
    const pending = this.#operations[this.#pending.get(process) ?? -1]
    if (pending !== undefined)
      throw new RangeError(
        `line ${number}: process ${process} invokes an operation while its invocation on line ${pending.invokedAt} is still pending`,
      )
    this.#pending.set(process, this.#operations.push({ process, invokedAt: number, input }) - 1)
    this.#names.push(f)
  }

  /** Records a completion. @throws RangeError if there is no matching invocation. */
  complete(line: LogLine, output: Output): void {
    const index = this.#close(line)
    const operation = this.#operations[index]
    if (operation !== undefined)
      this.#operations[index] = { ...operation, completion: { at: line.number, output } }
  }

  /** Drops the pending operation, which is known to have had no effect. */
  discard(line: LogLine): void {
    this.#discarded.add(this.#close(line))
  }

  /** Ends the pending operation with an unknown outcome. */
  markUnknown(line: LogLine): void {
    this.#close(line)
  }

  /**
   * Returns the input of the process's pending invocation, which is needed to interpret its
   * completion.
   */
  pendingInput(line: LogLine): Input | undefined {
    return this.#operations[this.#pending.get(line.process) ?? -1]?.input
  }

  /** Returns all operations, including those without a completion. */
  history(): History<Input, Output> {
    return this.#operations.filter((_, index) => !this.#discarded.has(index))
  }

  #close({ number, process, f }: LogLine): number {
    const index = this.#pending.get(process)
    const invocation = index === undefined ? undefined : this.#operations[index]
    if (index === undefined || invocation === undefined)
      throw new RangeError(
        `line ${number}: process ${process} has a completion without an invocation`,
      )
    if (this.#names[index] !== f)
      throw new RangeError(
        `line ${number}: process ${process} completes '${f}', but invoked '${this.#names[index]}' on line ${invocation.invokedAt}`,
      )
    this.#pending.delete(process)
    return index
  }
}
