/**
 * The state of a versioned value and its merge: a history, and the writes in that history that
 * nothing has replaced.
 *
 * Each write is identified by a dot, which is its replica and that replica's counter. A write
 * replaces exactly the dots that its author had read. A plain version vector cannot tell these from
 * later writes at the same replica, and so either loses those or keeps a sibling for every write.
 *
 * Invariants:
 *   history-contains-every-sibling: The history contains the dot of every sibling.
 *   merge-order-is-irrelevant: Merging is commutative, associative and idempotent.
 *   replaced-writes-never-return: A write that was replaced or deleted never returns, because the history keeps its
 *     dot.
 *   unread-writes-are-kept: A write is kept until someone who has read it replaces or deletes it.
 *
 * Source: Preguiça, Baquero et al., "Dotted Version Vectors: Logical Clocks for Optimistic
 * Replication" (2010).
 */
import { isSameJson } from './json-value.ts'
import { counterOf, type History, invalidVersion, joinHistories } from './version-vector.ts'

/** One write that no other write has replaced. */
export interface Sibling<T> {
  /** The replica that accepted the write. */
  readonly replica: string
  /** The write's number among that replica's writes to this value, from 1. */
  readonly counter: number
  readonly value: T
}

/** One replica's copy of a value. It is plain JSON, which you store and send as a whole. */
export interface Versioned<T> extends History {
  /** Sorted by replica and counter. Empty if the value was deleted or never written. */
  readonly siblings: readonly Sibling<T>[]
}

/** Returns the siblings that are not in the history. */
export function findUnseen<T>(
  siblings: readonly Sibling<T>[],
  history: History,
  retired: readonly string[],
): Sibling<T>[] {
  return siblings.filter(({ replica, counter }) => counter > counterOf(history, replica, retired))
}

/**
 * Merges two copies. A sibling is dropped if the other copy has seen it and no longer has it.
 *
 * @throws HF_VERSION_INVALID if the copies have different values for one dot.
 */
export function mergeCopies<T>(
  left: Versioned<T>,
  right: Versioned<T>,
  retired: readonly string[],
): Versioned<T> {
  const rightByDot = new Map(right.siblings.map((sibling) => [formatDot(sibling), sibling]))
  const shared = left.siblings.filter((sibling) => {
    const other = rightByDot.get(formatDot(sibling))
    if (other === undefined || isSameJson(sibling.value, other.value)) return other !== undefined
    throw invalidVersion(
      `two different writes have the version ${formatDot(sibling)}`,
      'Give each replica its own name, and a new one after it has lost data. Lock the stored copy during a write.',
    )
  })
  const siblings = [
    ...shared,
    ...findUnseen(left.siblings, right, retired),
    ...findUnseen(right.siblings, left, retired),
  ]
  return { ...joinHistories(left, right, retired), siblings: sortSiblings(siblings) }
}

/** Sorts siblings into the order that every replica uses. It does not depend on a locale. */
export function sortSiblings<T>(siblings: readonly Sibling<T>[]): Sibling<T>[] {
  return siblings.toSorted((left, right) => {
    if (left.replica === right.replica) return left.counter - right.counter
    return left.replica < right.replica ? -1 : 1
  })
}

/** Formats a sibling's dot, such as `berlin:2`. */
export function formatDot({ replica, counter }: Sibling<unknown>): string {
  return `${replica}:${counter}`
}
