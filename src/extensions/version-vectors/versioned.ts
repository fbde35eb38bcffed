/**
 * `versioned`: declares a type of value that several replicas write, and returns its operations.
 *
 * A declared merge runs when the value is read, and the copy keeps its siblings. Replicas therefore
 * converge even if that function is not associative or idempotent (ADR 0056).
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Schema } from '../../core/model/schema.ts'
import { assertPrunedAreKnown, parseCopy, parseValue } from './parse.ts'
import { findUnseen, mergeCopies, sortSiblings, type Versioned } from './siblings.ts'
import {
  type CausalOrder,
  counterOf,
  formatContext,
  type History,
  includesHistory,
  invalidVersion,
  isCounter,
  isReplicaName,
  joinHistories,
  NAME_RULE,
  parseContext,
  REPLICAS_MAX,
} from './version-vector.ts'

/** The options of {@link versioned}. */
export interface VersionedOptions<T> {
  /** A synchronous schema of one value. Values must be plain JSON. */
  readonly schema: Schema<T>
  /**
   * The most siblings that a write may leave. A merge is never refused, so it can leave more.
   *
   * @defaultValue 100
   */
  readonly maxSiblings?: number
  /** The replicas that will never write again, which `prune` removes. Only ever append to it. */
  readonly retired?: readonly string[]
}

/** Identifies the author of a write or a deletion. */
export interface WriteOptions {
  /** The name of the replica that owns the copy. No two copies of a value may write under one name. */
  readonly replica: string
  /** The `context` from the read that the author saw, or `''` if it read nothing. */
  readonly context: string
}

/** The result of reading a type that keeps siblings. */
export interface SiblingValues<T> {
  /** No value if it was deleted or never written, and several after concurrent writes. */
  readonly values: readonly T[]
  /** Pass this to the next write, which then replaces exactly these values. */
  readonly context: string
}

/** The result of reading a type that declares a merge. */
export interface MergedValue<T> {
  /** `undefined` if it was deleted or never written. */
  readonly value: T | undefined
  /** Pass this to the next write, which then replaces this value. */
  readonly context: string
}

/** The operations of a versioned type. They are pure functions, and never modify a copy. */
export interface VersionedType<T, Read = SiblingValues<T>> {
  /** The copy of a value that was never written. */
  readonly empty: Versioned<T>
  readonly read: (copy: Versioned<T>) => Read
  /**
   * Adds a value, which replaces the values that were read with `context` and no others.
   *
   * @throws HF_VERSION_INVALID if the value, replica or context is invalid.
   * @throws HF_VERSION_LIMIT if it would leave more than `maxSiblings` values or 1,000 replicas.
   */
  readonly write: (copy: Versioned<T>, value: T, options: WriteOptions) => Versioned<T>
  /**
   * Removes the values that were read with `context`. A concurrent write survives. Store the
   * result, because it is what prevents an old copy from restoring them.
   *
   * @throws HF_VERSION_INVALID or HF_VERSION_LIMIT, as `write` does.
   */
  readonly delete: (copy: Versioned<T>, options: WriteOptions) => Versioned<T>
  /**
   * Combines two copies. The order and repetition of merges do not affect the result.
   *
   * @throws HF_VERSION_INVALID if two copies wrote different values under one name and counter.
   */
  readonly merge: (left: Versioned<T>, right: Versioned<T>) => Versioned<T>
  /** Returns how `left` relates to `right`. */
  readonly compare: (left: Versioned<T>, right: Versioned<T>) => CausalOrder
  /**
   * Returns true if `context` is well-formed and the copy has seen all of its writes. Check this
   * before you write with a context from an untrusted client.
   */
  readonly hasSeen: (copy: Versioned<T>, context: string) => boolean
  /**
   * Removes the entries of the `retired` replicas. Call it only on a copy that has merged all of
   * their writes, because it discards any that arrive later.
   */
  readonly prune: (copy: Versioned<T>) => Versioned<T>
  /** Validates a copy from storage or the network, after `JSON.parse`. @throws HF_VERSION_INVALID */
  readonly parse: (json: unknown) => Versioned<T>
}

type Merge<T> = (values: readonly [T, T, ...T[]]) => T

const SIBLINGS_MAX_DEFAULT = 100

/** How far a context may be ahead of a copy, so that a forged one cannot exhaust a counter. */
const CONTEXT_LEAD_MAX = 1_000_000

/**
 * Declares a value that several replicas write without coordination. Concurrent writes are detected
 * with dotted version vectors (Preguiça, Baquero et al., 2010) and kept as siblings.
 *
 * With `merge`, a read combines the siblings into one value. It receives them in the same order on
 * every replica, and must be deterministic.
 *
 * @experimental This API can change in any minor version.
 * @example
 * const title = versioned({ schema: z.string() })
 * const phone = title.write(title.empty, 'Plan', { replica: 'phone', context: '' })
 * const laptop = title.write(title.empty, 'Draft', { replica: 'laptop', context: '' })
 * title.read(title.merge(phone, laptop)).values // ['Draft', 'Plan']
 *
 * @throws HF_DECLARATION_INVALID if an option is unknown or invalid.
 */
export function versioned<T>(
  options: VersionedOptions<T> & { readonly merge: Merge<T> },
): VersionedType<T, MergedValue<T>>
export function versioned<T>(options: VersionedOptions<T>): VersionedType<T>
export function versioned<T>(
  options: VersionedOptions<T> & { readonly merge?: Merge<T> },
): VersionedType<T, SiblingValues<T> | MergedValue<T>> {
  const problem = describeInvalidOption(options)
  if (problem !== undefined)
    throw new HoldfastError('HF_DECLARATION_INVALID', { detail: `versioned: ${problem}` })
  const { schema, merge, maxSiblings = SIBLINGS_MAX_DEFAULT } = options
  const retired = [...(options.retired ?? [])]
  return {
    empty: { vector: {}, pruned: 0, siblings: [] },
    read: (copy) => {
      const values = copy.siblings.map(({ value }) => value)
      const context = formatContext(copy)
      if (merge === undefined) return { values, context }
      return { value: hasSeveral(values) ? merge(values) : values[0], context }
    },
    write: (copy, value, author) => {
      const next = removeSeen(copy, author, retired)
      if (next.siblings.length >= maxSiblings)
        throw limitError(`the write would leave more than ${maxSiblings} siblings`)
      const { replica } = author
      const counter = counterOf(next, replica, retired)
      const sibling = { replica, counter, value: parseValue(value, schema) }
      return { ...next, siblings: sortSiblings([...next.siblings, sibling]) }
    },
    delete: (copy, author) => removeSeen(copy, author, retired),
    merge: (left, right) => mergeCopies(left, right, retired),
    compare: (left, right) => {
      const isAhead = !includesHistory(right, left, retired)
      if (includesHistory(left, right, retired)) return isAhead ? 'after' : 'equal'
      return isAhead ? 'concurrent' : 'before'
    },
    hasSeen: (copy, context) => {
      const seen = parseContext(context)
      return seen !== undefined && includesHistory(copy, seen, retired)
    },
    prune: (copy) => ({
      ...joinHistories(copy, { vector: {}, pruned: retired.length }, retired),
      siblings: copy.siblings,
    }),
    parse: (json) => parseCopy(json, schema, retired),
  }
}

/** Removes the siblings that the author has read, and increments its replica's counter. */
function removeSeen<T>(
  copy: Versioned<T>,
  author: WriteOptions,
  retired: readonly string[],
): Versioned<T> {
  const { replica, context } = author
  const unknown = describeUnknownOption(author, ['replica', 'context'])
  if (unknown !== undefined) throw invalidVersion(unknown)
  if (!isReplicaName(replica)) throw invalidVersion(`a replica name must have ${NAME_RULE}`)
  if (retired.includes(replica))
    throw invalidVersion(`the replica '${replica}' is retired`, 'Write under a new replica name.')
  const seen = parseAuthorContext(context, copy, retired)
  const known = joinHistories(copy, seen, retired)
  const dot = { vector: { [replica]: counterOf(known, replica, retired) + 1 }, pruned: 0 }
  const history = joinHistories(known, dot, retired)
  if (countReplicas(history) > Math.max(REPLICAS_MAX, countReplicas(copy)))
    throw limitError(`the vector would have more than ${REPLICAS_MAX} replicas`)
  return { ...history, siblings: findUnseen(copy.siblings, seen, retired) }
}

function parseAuthorContext(context: string, copy: History, retired: readonly string[]): History {
  const seen = parseContext(context)
  const fix = "Pass the context from `read` unchanged, or '' if nothing was read."
  if (seen === undefined) throw invalidVersion('the context is malformed', fix)
  assertPrunedAreKnown(seen, retired)
  for (const [name, counter] of Object.entries(seen.vector)) {
    if (counter - counterOf(copy, name, retired) > CONTEXT_LEAD_MAX)
      throw invalidVersion(`the context is over ${CONTEXT_LEAD_MAX} writes of '${name}' ahead`, fix)
  }
  return seen
}

function describeInvalidOption<T>(
  options: VersionedOptions<T> & { readonly merge?: Merge<T> },
): string | undefined {
  const { schema, merge, maxSiblings, retired = [] } = options
  if (typeof schema?.['~standard']?.validate !== 'function')
    return 'schema must be a Standard Schema, such as one from Zod or Valibot'
  if (merge !== undefined && typeof merge !== 'function') return 'merge must be a function'
  if (maxSiblings !== undefined && !isCounter(maxSiblings))
    return 'maxSiblings must be an integer from 1'
  if (!Array.isArray(retired) || !retired.every(isReplicaName))
    return `retired must be a list of names that have ${NAME_RULE}`
  return describeUnknownOption(options, ['schema', 'merge', 'maxSiblings', 'retired'])
}

// The function of the same name in `model` would pull Node.js modules into a browser bundle.
function describeUnknownOption(options: object, valid: readonly string[]): string | undefined {
  const unknown = Object.keys(options).find((name) => !valid.includes(name))
  if (unknown === undefined) return undefined
  return `unknown option '${unknown}'. Valid options: ${valid.join(', ')}`
}

function countReplicas({ vector }: History): number {
  return Object.keys(vector).length
}

function hasSeveral<T>(values: readonly T[]): values is readonly [T, T, ...T[]] {
  return values.length > 1
}

function limitError(detail: string): HoldfastError {
  return new HoldfastError('HF_VERSION_LIMIT', { detail })
}
