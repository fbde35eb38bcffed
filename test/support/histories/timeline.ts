/**
 * A time-ordered, doubly linked list of a history's invocations and completions, used by the
 * linearizability search.
 *
 * An operation can be linearized next if no remaining operation completed before it was invoked.
 * Once linearized operations are removed from the list, the candidates are the invocations before
 * the first completion, which is called the front. Removing or restoring an entry changes two
 * pointers, as in Knuth's dancing links.
 *
 * Operations without a completion are kept separately and tried last. On the list they would stay
 * at the head and always be tried first, although they are the least likely candidates.
 *
 * Invariants:
 *   restores-reverse-removals: `restore` is called in the reverse order of `remove`.
 *   touching-intervals-overlap: At equal times, invocations precede completions. Intervals are closed, so intervals
 *     that touch overlap.
 *   pending-operations-have-distinct-slots: Two operations that can be pending at the same front never share a slot.
 */
import type { History } from './history.ts'

/** Marks the end of the list, or the absence of an entry. */
export const NONE = 0

interface TimelineEvent {
  readonly at: number
  readonly operation: number
  readonly isCompletion: boolean
}

/** The list of invocations and completions. Entries are numbered from 1 in time order. */
export class Timeline {
  /** The operation of each entry. */
  readonly operationAt: Int32Array
  /** Holds 1 for each entry that is a completion. */
  readonly isCompletion: Uint8Array
  /** The invocation entry of each operation. */
  readonly invocationOf: Int32Array
  /** The completion entry of each operation, or NONE if it has none. */
  readonly completionOf: Int32Array
  /** The operations without a completion, in invocation order. */
  readonly incomplete: readonly number[]
  /**
   * The slot of each operation: its index in the search's bit set, which records the pending
   * operations that are already linearized. A slot is reused after its operation completes.
   */
  readonly slotOf: Int32Array
  /** The number of slots, which is the largest number of operations that were pending at once. */
  readonly slotCount: number
  readonly #next: Int32Array
  readonly #previous: Int32Array

  constructor(history: History<unknown, unknown>) {
    const events = sortEvents(history)
    const length = events.length + 1
    this.operationAt = new Int32Array(length)
    this.isCompletion = new Uint8Array(length)
    this.invocationOf = new Int32Array(history.length)
    this.completionOf = new Int32Array(history.length)
    for (const [index, { operation, isCompletion }] of events.entries()) {
      this.operationAt[index + 1] = operation
      this.isCompletion[index + 1] = isCompletion ? 1 : 0
      ;(isCompletion ? this.completionOf : this.invocationOf)[operation] = index + 1
    }
    this.incomplete = events
      .filter(({ operation }) => this.completionOf[operation] === NONE)
      .map(({ operation }) => operation)
    this.slotOf = new Int32Array(history.length)
    this.slotCount = this.#assignSlots()
    this.#next = new Int32Array(length)
    this.#previous = new Int32Array(length)
    this.#link()
  }

  /** Returns the next entry in the list. Pass NONE to get the first entry. */
  after(entry: number): number {
    return this.#next[entry] ?? NONE
  }

  /** Returns the first completion in the list after `entry`, or NONE. */
  frontAfter(entry: number): number {
    let at = this.after(entry)
    while (at !== NONE && this.isCompletion[at] === 0) at = this.after(at)
    return at
  }

  /** Removes a completed operation from the list. */
  remove(operation: number): void {
    this.#unlink(this.invocationOf[operation] ?? NONE)
    this.#unlink(this.completionOf[operation] ?? NONE)
  }

  /** Restores the most recently removed operation to its position. */
  restore(operation: number): void {
    this.#relink(this.completionOf[operation] ?? NONE)
    this.#relink(this.invocationOf[operation] ?? NONE)
  }

  #unlink(entry: number): void {
    const [previous, next] = [this.#previous[entry] ?? NONE, this.#next[entry] ?? NONE]
    this.#next[previous] = next
    this.#previous[next] = previous
  }

  #relink(entry: number): void {
    this.#next[this.#previous[entry] ?? NONE] = entry
    this.#previous[this.#next[entry] ?? NONE] = entry
  }

  #link(): void {
    let last = NONE
    for (let entry = 1; entry < this.operationAt.length; entry++) {
      if (this.completionOf[this.operationAt[entry] ?? 0] === NONE) continue
      this.#next[last] = entry
      this.#previous[entry] = last
      last = entry
    }
    this.#next[last] = NONE
    this.#previous[NONE] = last
  }

  #assignSlots(): number {
    const free: number[] = []
    let slotCount = 0
    for (let entry = 1; entry < this.operationAt.length; entry++) {
      const operation = this.operationAt[entry] ?? 0
      if (this.isCompletion[entry] === 1) free.push(this.slotOf[operation] ?? 0)
      else this.slotOf[operation] = free.pop() ?? slotCount++
    }
    return slotCount
  }
}

function sortEvents(history: History<unknown, unknown>): readonly TimelineEvent[] {
  const events = history.flatMap(({ invokedAt, completion }, operation): TimelineEvent[] => [
    { at: invokedAt, operation, isCompletion: false },
    ...(completion === undefined ? [] : [{ at: completion.at, operation, isCompletion: true }]),
  ])
  return events.toSorted(
    (a, b) =>
      a.at - b.at || Number(a.isCompletion) - Number(b.isCompletion) || a.operation - b.operation,
  )
}
