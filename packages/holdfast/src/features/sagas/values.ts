/**
 * Converts a saga's state and the other values that it stores to and from JSON.
 */
import { isDeepStrictEqual } from 'node:util'
import { escapeText, HoldfastError } from '../../base/errors/index.ts'
import { describeIssues, type Saga, type Schema, type Upcasters } from '../../model/index.ts'
import {
  isPlainObject,
  jsonOf,
  type Serialized,
  serialize,
  unstorable,
  validate,
} from '../../model/serialization/index.ts'
import { redactMessage } from '../../telemetry/index.ts'

const VALUE_BYTES_MAX = 256 * 1024
const ID_CHARS_MAX = 255
const MESSAGE_CHARS_MAX = 500

/** A state in both of its forms. */
export interface State {
  readonly json: unknown
  readonly value: object
}

/** Creates the error for a value that a saga cannot use. */
export function invalidValue(detail: string, cause?: unknown): HoldfastError {
  return new HoldfastError('HF_SAGA_INVALID', { detail, cause })
}

/** Validates a value and returns it as JSON that PostgreSQL can store. @throws HF_SAGA_INVALID */
export async function toStoredJson(schema: Schema, value: unknown, what: string): Promise<unknown> {
  return jsonOf(await serializeBounded(schema, value, what))
}

async function serializeBounded(schema: Schema, value: unknown, what: string): Promise<Serialized> {
  const result = await serialize(schema, value, 'stored')
  if (result.issues !== undefined)
    throw invalidValue(`${what} is invalid: ${describeIssues(result.issues)}`, result.cause)
  const bytes = Buffer.byteLength(result.text ?? '')
  if (bytes <= VALUE_BYTES_MAX) return result
  throw invalidValue(`${what} has ${bytes} bytes, but the limit is ${VALUE_BYTES_MAX}`)
}

/**
 * Validates a new state. The parsed value is stored, so that defaults are applied only once.
 *
 * @throws HF_SAGA_INVALID
 */
export async function encodeState(saga: Saga, state: unknown): Promise<State> {
  const what = `the state of '${saga.name}'`
  const first = await serializeBounded(saga.state, state, what)
  const value = first.parsed
  if (!isPlainObject(value)) throw invalidValue(`${what} must be a plain object`)
  const json = jsonOf(first)
  if (isDeepStrictEqual(json, value)) return { json, value }
  const second = await serialize(saga.state, value, 'stored')
  if (second.issues === undefined && isDeepStrictEqual(second.parsed, value))
    return { json: jsonOf(second), value }
  throw invalidValue(
    `the schema of ${what} does not accept its own output unchanged. Convert values before you start the saga`,
  )
}

/** Replaces fields of a state. @throws HF_SAGA_INVALID */
export async function updateState(saga: Saga, state: State, fields: unknown): Promise<State> {
  if (!isPlainObject(fields))
    throw invalidValue('a step must return the changed fields of the state, or nothing')
  const updated = await encodeState(saga, { ...state.value, ...fields })
  const lost = Object.keys(fields).find(
    (name) => fields[name] !== undefined && !Object.hasOwn(updated.value, name),
  )
  if (lost === undefined) return updated
  throw invalidValue(`a step returned '${lost}', which is not a field of the saga's state`)
}

/** Upcasts and validates a stored state. @throws HF_SAGA_INVALID */
export async function decodeState(
  saga: Saga,
  stored: { readonly state: unknown; readonly version: number },
): Promise<State> {
  const what = `the stored state of '${saga.name}'`
  const value = await parseStored(saga.state, saga, stored.state, stored.version, what)
  return encodeState(saga, value)
}

/**
 * Decodes a state that will be written back. Only a new version may remove fields, because the ones
 * that the schema does not know can belong to another release.
 *
 * @throws HF_SAGA_INVALID
 */
export async function loadState(
  saga: Saga,
  stored: { readonly state: unknown; readonly version: number },
): Promise<State> {
  const state = await decodeState(saga, stored)
  const lost = stored.version === saga.version ? findLostPath(stored.state, state.json) : undefined
  if (lost === undefined) return state
  throw invalidValue(
    `the stored state of '${saga.name}' has the field '${toStoredText(lost.join('.'))}', which the schema would drop. To remove a field, increase \`version\` and add an \`upcast\` function`,
  )
}

/** Returns the path of a field or an item that `before` has and `after` lacks. Both are JSON. */
function findLostPath(before: unknown, after: unknown): readonly string[] | undefined {
  if (typeof before !== 'object' || before === null) return undefined
  for (const [key, value] of Object.entries(before)) {
    if (typeof after !== 'object' || after === null || !Object.hasOwn(after, key)) return [key]
    const path = findLostPath(value, Reflect.get(after, key))
    if (path !== undefined) return [key, ...path]
  }
  return undefined
}

/** Upcasts a stored value to the current version and parses it. @throws HF_SAGA_INVALID */
export async function parseStored(
  schema: Schema,
  current: { readonly version: number; readonly upcast: Upcasters },
  json: unknown,
  version: number,
  what: string,
): Promise<unknown> {
  if (version !== current.version && current.upcast[version] === undefined)
    throw invalidValue(`${what} has version ${version}, which this release cannot read`)
  let value = structuredClone(json)
  try {
    for (let from = version; from < current.version; from += 1)
      value = current.upcast[from]?.(value)
  } catch (cause) {
    throw invalidValue(`an upcaster of ${what} threw ${describeError(cause)}`, cause)
  }
  const result = await validate(schema, value)
  if (result.issues === undefined) return result.value
  throw invalidValue(`${what} does not match its schema: ${describeIssues(result.issues)}`)
}

/** Checks a saga's ID or concurrency key. @throws HF_SAGA_INVALID */
export function checkIdentifier(value: unknown, what: string): string {
  if (typeof value !== 'string' || value.length === 0 || value.length > ID_CHARS_MAX)
    throw invalidValue(`${what} must be a string of 1 to ${ID_CHARS_MAX} characters`)
  const problem = unstorable(value)
  if (problem !== undefined) throw invalidValue(`${what} ${problem}`)
  return value
}

/** Describes an error in one bounded line that PostgreSQL can store and a log can show. */
export function describeError(error: unknown): string {
  if (error instanceof HoldfastError) return toStoredText(`${error.code}: ${error.message}`)
  return error instanceof Error
    ? toStoredText(`${error.name}: ${redactMessage(error)}`)
    : `a ${typeof error}`
}

/** Shortens and escapes text from an untrusted source. */
export function toStoredText(text: string): string {
  return escapeText(text.slice(0, MESSAGE_CHARS_MAX).toWellFormed())
}
