/**
 * Version vectors: the number of writes from each replica that a copy of a value has seen.
 *
 * A pruned replica has no entry, and counts as seen in full. Its entry is in effect infinite, so
 * pruning forgets nothing. Riak instead drops entries by age and count, after which an old version
 * looks concurrent with the version that replaced it (ADR 0056).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'

/** The set of writes that a copy or a reader has seen. */
export interface History {
  /** The counter of the latest write that was seen, by replica name. */
  readonly vector: Readonly<Record<string, number>>
  /** All writes of this many replicas, from the start of the `retired` list, were seen. */
  readonly pruned: number
}

/** How one copy relates to another. `before` means that the other has seen all that it has. */
export type CausalOrder = 'equal' | 'before' | 'after' | 'concurrent'

/** The most entries that a write may leave in a vector. */
export const REPLICAS_MAX = 1_000

const NAME_CHARS_MAX = 64
const NAME = new RegExp(`^[A-Za-z0-9][\\w.-]{0,${NAME_CHARS_MAX - 1}}$`)

/** A merge has no limit, so a context may be longer than the longest vector that a write leaves. */
const CONTEXT_CHARS_MAX = 10 * REPLICAS_MAX * NAME_CHARS_MAX

/** The rule for replica names, for error messages. */
export const NAME_RULE: string = `1 to ${NAME_CHARS_MAX} letters, digits, '_', '.' or '-', starting with a letter or digit`

/** Returns true if `name` can name a replica. */
export function isReplicaName(name: unknown): name is string {
  return typeof name === 'string' && NAME.test(name)
}

/** Returns true if `value` can number a write. */
export function isCounter(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value > 0
}

/** Returns the counter of the latest write from `replica` that is in the history. */
export function counterOf(history: History, replica: string, retired: readonly string[]): number {
  const index = retired.indexOf(replica)
  if (index !== -1 && index < history.pruned) return Infinity
  return Object.hasOwn(history.vector, replica) ? (history.vector[replica] ?? 0) : 0
}

/** Returns the union of two histories, with the entries sorted by name. */
export function joinHistories(left: History, right: History, retired: readonly string[]): History {
  const entries = Object.keys({ ...left.vector, ...right.vector })
    .toSorted()
    .map((name) => {
      const counter = Math.max(counterOf(left, name, retired), counterOf(right, name, retired))
      return [name, counter] as const
    })
    .filter(([, counter]) => counter !== Infinity)
  return { vector: Object.fromEntries(entries), pruned: Math.max(left.pruned, right.pruned) }
}

/** Returns true if `outer` contains every write of `inner`. */
export function includesHistory(
  outer: History,
  inner: History,
  retired: readonly string[],
): boolean {
  return (
    outer.pruned >= inner.pruned &&
    Object.entries(inner.vector).every(
      ([name, counter]) => counterOf(outer, name, retired) >= counter,
    )
  )
}

/** Formats a history as a context, such as `berlin:2,lima:1`, or `berlin:2#1` after pruning. */
export function formatContext({ vector, pruned }: History): string {
  const entries = Object.keys(vector)
    .toSorted()
    .map((name) => `${name}:${vector[name]}`)
  return entries.join(',') + (pruned === 0 ? '' : `#${pruned}`)
}

/** Parses the output of `formatContext`. Returns `undefined` for anything else. */
export function parseContext(text: unknown): History | undefined {
  if (typeof text !== 'string' || text.length > CONTEXT_CHARS_MAX) return undefined
  const [list = '', pruned = '0'] = text.split('#', 2)
  const entries = (list === '' ? [] : list.split(',')).map((entry) => {
    const [name = '', counter] = entry.split(':', 2)
    return [name, Number(counter)] as const
  })
  if (!entries.every(([name, counter]) => isReplicaName(name) && isCounter(counter)))
    return undefined
  if (pruned !== '0' && !isCounter(Number(pruned))) return undefined
  const history = { vector: Object.fromEntries(entries), pruned: Number(pruned) }
  // This rejects repeated names, trailing text and other spellings of a number.
  return formatContext(history) === text ? history : undefined
}

/** Creates the error for a malformed copy, context or write. */
export function invalidVersion(detail: string, fix?: string): HoldfastError {
  return new HoldfastError('HF_VERSION_INVALID', { detail, ...(fix !== undefined && { fix }) })
}
