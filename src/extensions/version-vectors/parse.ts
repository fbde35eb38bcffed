/**
 * Validates a copy of a versioned value that comes from storage or from another replica.
 */
import { escapeText } from '../../core/base/errors/escape.ts'
import type { Schema } from '../../core/model/schema.ts'
import { DEPTH_MAX, isJson, isPlainObject } from './json-value.ts'
import { findUnseen, formatDot, type Sibling, sortSiblings, type Versioned } from './siblings.ts'
import {
  type History,
  invalidVersion,
  isCounter,
  isReplicaName,
  joinHistories,
  NAME_RULE,
} from './version-vector.ts'

/** Returns `json` as a copy. @throws HF_VERSION_INVALID */
export function parseCopy<T>(
  json: unknown,
  schema: Schema<T>,
  retired: readonly string[],
): Versioned<T> {
  const { vector, pruned, siblings } = parseObject('a copy', json, ['vector', 'pruned', 'siblings'])
  if (pruned !== 0 && !isCounter(pruned)) throw invalidVersion('pruned must be an integer from 0')
  const history = { vector: parseVector(vector), pruned }
  assertPrunedAreKnown(history, retired)
  if (!Array.isArray(siblings)) throw invalidVersion('siblings must be an array')
  const parsed = siblings.map((each) => parseSibling(each, schema))
  const [unseen] = findUnseen(parsed, history, retired)
  if (unseen !== undefined)
    throw invalidVersion(`the vector does not include the sibling ${formatDot(unseen)}`)
  if (new Set(parsed.map(formatDot)).size < parsed.length)
    throw invalidVersion('two siblings have the same replica and counter')
  return { ...joinHistories(history, history, retired), siblings: sortSiblings(parsed) }
}

/** @throws HF_VERSION_INVALID if the history was pruned with a longer list of retired replicas. */
export function assertPrunedAreKnown({ pruned }: History, retired: readonly string[]): void {
  if (pruned <= retired.length) return
  throw invalidVersion(
    `${pruned} replicas were pruned, but only ${retired.length} are declared as retired`,
    'Deploy the same `retired` list to every replica before you prune.',
  )
}

/** Returns the schema's output for a value. @throws HF_VERSION_INVALID */
export function parseValue<T>(value: unknown, schema: Schema<T>): T {
  const result = schema['~standard'].validate(value)
  if (result instanceof Promise) {
    // The error below reports the problem, so a rejection must not also go unhandled.
    result.catch(() => {})
    throw invalidVersion('the schema is asynchronous', 'Declare a synchronous schema.')
  }
  if (result.issues !== undefined) {
    const message = escapeText(result.issues[0]?.message ?? '')
    throw invalidVersion(`a value does not match the schema: ${message}`)
  }
  assertJson(result.value)
  return result.value
}

function assertJson(value: unknown): void {
  if (isJson(value)) return
  throw invalidVersion(
    `a value is not plain JSON, or is nested more than ${DEPTH_MAX} levels deep`,
    'Use only null, booleans, finite numbers, strings, arrays and plain objects.',
  )
}

function parseVector(json: unknown): History['vector'] {
  if (!isPlainObject(json)) throw invalidVersion('vector must be an object')
  return Object.fromEntries(Object.entries(json).map(([name, counter]) => parseDot(name, counter)))
}

function parseSibling<T>(json: unknown, schema: Schema<T>): Sibling<T> {
  const fields = parseObject('a sibling', json, ['replica', 'counter', 'value'])
  const [replica, counter] = parseDot(fields['replica'], fields['counter'])
  const { value } = fields
  assertJson(value)
  parseValue(value, schema)
  // The schema has accepted the value. Its output is not used, because a replica with an older
  // schema would strip new properties, and then have a different value for the same dot.
  return { replica, counter, value: value as T }
}

function parseDot(replica: unknown, counter: unknown): readonly [string, number] {
  if (!isReplicaName(replica)) throw invalidVersion(`a replica name must have ${NAME_RULE}`)
  if (!isCounter(counter))
    throw invalidVersion(`the counter of '${replica}' must be an integer from 1`)
  return [replica, counter]
}

function parseObject(
  what: string,
  json: unknown,
  names: readonly string[],
): Readonly<Record<string, unknown>> {
  if (isPlainObject(json) && Object.keys(json).every((name) => names.includes(name))) return json
  throw invalidVersion(`${what} must be an object with only the properties ${names.join(', ')}`)
}
