/**
 * The history types of the list-append workload, and an index of its appends.
 *
 * When transactions only append, reading a list reveals every write to it in order. A register
 * would reveal only the last value.
 *
 * Invariants:
 *   T1. A value is appended to a key at most once in the whole history.
 *   T2. 'aborted' means that the transaction definitely did not commit. If the client could not
 *       tell, the outcome is 'unknown'.
 *   T3. A process runs one transaction at a time.
 */
import { HISTORY_LENGTH_MAX, invalidHistoryError } from './history.ts'

/** An element of a list. */
export type Item = string | number

/** One operation within a transaction. */
export type ListOperation =
  | { readonly f: 'append'; readonly key: string; readonly value: Item }
  /** `values` is the whole list that was read. It is absent if the result is unknown. */
  | { readonly f: 'read'; readonly key: string; readonly values?: readonly Item[] }

/** One transaction, as observed by its client. */
export interface Transaction {
  readonly id: string
  readonly process: string
  readonly startedAt: number
  /** Absent if the client never saw the transaction end. */
  readonly endedAt?: number
  readonly outcome: 'committed' | 'aborted' | 'unknown'
  readonly operations: readonly ListOperation[]
}

/** The transaction that appended a value, and whether this was its last append to the key. */
export interface Append {
  /** The index of the transaction in the history. */
  readonly writer: number
  readonly isFinal: boolean
}

/** An index of a history's appends by key and value. */
export class AppendIndex {
  readonly #byKey = new Map<string, Map<Item, Append>>()

  /** @throws HF_HISTORY_INVALID (effect none) if the same value was appended to a key twice. */
  constructor(history: readonly Transaction[]) {
    validateTransactions(history)
    for (const [writer, { operations }] of history.entries()) {
      const last = new Map<string, Item>()
      for (const each of operations) if (each.f === 'append') last.set(each.key, each.value)
      for (const each of operations) {
        if (each.f !== 'append') continue
        const existing = this.get(each.key, each.value)
        if (existing !== undefined)
          throw duplicateAppendError(each, history[existing.writer], history[writer])
        this.#appendsForKey(each.key).set(each.value, {
          writer,
          isFinal: last.get(each.key) === each.value,
        })
      }
    }
  }

  /** Returns the append that wrote the value, or `undefined` if there is none. */
  get(key: string, value: Item | undefined): Append | undefined {
    return value === undefined ? undefined : this.#byKey.get(key)?.get(value)
  }

  /** Yields all appends, grouped by key. */
  *all(): Generator<{ readonly key: string; readonly value: Item; readonly writer: number }> {
    for (const [key, items] of this.#byKey)
      for (const [value, { writer }] of items) yield { key, value, writer }
  }

  #appendsForKey(key: string): Map<Item, Append> {
    const existing = this.#byKey.get(key) ?? new Map<Item, Append>()
    this.#byKey.set(key, existing)
    return existing
  }
}

function validateTransactions(history: readonly Transaction[]): void {
  if (history.length > HISTORY_LENGTH_MAX)
    throw invalidHistoryError(
      `the history has ${history.length} transactions, but the limit is ${HISTORY_LENGTH_MAX}; record fewer, since a history cannot be split without separating reads from their writers`,
    )
  for (const { id, startedAt, endedAt } of history)
    if (Number.isNaN(startedAt) || !((endedAt ?? Infinity) >= startedAt))
      throw invalidHistoryError(
        `transaction ${id} has invalid times: it started at ${startedAt} and ended at ${endedAt}`,
      )
}

function duplicateAppendError(
  { key, value }: { readonly key: string; readonly value: Item },
  first: Transaction | undefined,
  second: Transaction | undefined,
): Error {
  return invalidHistoryError(
    `${value} is appended to ${key} by ${first?.id} and by ${second?.id}; each value of a key must be unique`,
  )
}
