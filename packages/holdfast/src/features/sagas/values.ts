/**
 * Converts a saga's state and the other values that it stores to and from JSON.
 */
import { isDeepStrictEqual } from 'node:util'
import { StoredValues, toStoredText } from '../../execution/background/index.ts'
import type { Saga } from '../../model/index.ts'
import { isPlainObject, jsonOf, serialize } from '../../model/serialization/index.ts'

export { describeError, toStoredText } from '../../execution/background/index.ts'

const values = new StoredValues('HF_SAGA_INVALID', 256 * 1024)

/** Creates an HF_SAGA_INVALID error. The following functions throw one. */
export const invalidValue: StoredValues['invalidValue'] = values.invalidValue
/** Validates a value, and returns it as JSON. */
export const toStoredJson: StoredValues['toStoredJson'] = values.toStoredJson
/** Upcasts and validates stored JSON. */
export const parseStored: StoredValues['parseStored'] = values.parseStored
/** Upcasts stored JSON. */
export const upcastStored: StoredValues['upcastStored'] = values.upcastStored
/** Checks an ID or a key. */
export const checkIdentifier: StoredValues['checkIdentifier'] = values.checkIdentifier
/** Parses a principal from outside a handler. */
export const checkPrincipal: StoredValues['checkPrincipal'] = values.checkPrincipal
/** Checks the options of a listing. */
export const checkPage: StoredValues['checkPage'] = values.checkPage

/** A state in both of its forms. */
export interface State {
  readonly json: unknown
  readonly value: object
}

/**
 * Validates a new state. The parsed value is stored, so that defaults are applied only once.
 *
 * @throws HF_SAGA_INVALID
 */
export async function encodeState(saga: Saga, state: unknown): Promise<State> {
  const what = `the state of '${saga.name}'`
  const first = await values.serializeBounded(saga.state, state, what)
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
