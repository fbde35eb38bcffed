/**
 * Makes a replay give the function the values that it received the first time, whatever their schemas return now.
 * The same rule applies to the input, to events, and to the results of steps, calls and jobs.
 *
 * A value is stored unparsed, because upcasters read that form. Beside it, the journal records how
 * the value that the function received differed from it. Usually it did not, so the record has a few bytes.
 *
 * Invariants:
 *   accepted-values-stay-accepted: A refinement never rejects a value that has been accepted. Types, formats and
 *     required fields are checked in every replay, so a release that expects another shape does not fit the run.
 *   received-values-never-change: What the function has received never changes. The current schema supplies only fields
 *     that were absent, fields whose type has changed, and instances of classes, which cannot be stored.
 *   changed-values-are-parsed-afresh: A record applies to one stored text and one `version`. An upcast or corrected
 *     value is parsed afresh.
 *
 * Storing only the parsed value was rejected, because the schema of a later release could not check it.
 */
import { hash } from 'node:crypto'
import { types } from 'node:util'
import { isSameTemporal, isTemporal, temporalTypeOf } from '../base/time/temporal.ts'
import type { Schema } from '../model/schema.ts'
import { canonicalJson } from '../model/serialization/json.ts'
import { isPlainObject } from '../model/serialization/shape.ts'
import { withoutRefinements } from '../model/serialization/refinements.ts'
import { decodeResult, encodeResult, workflowValues } from './values.ts'
import type { ReceivedRecord } from './states.ts'

/** True if an operator has given the result. Version 0.4 has not recorded that. */
export function isFromOperator(record: ReceivedRecord | undefined): boolean {
  return record?.['operator'] !== undefined
}

/** A stored value that has a schema. */
export interface StoredValue {
  /** Names the value in an error. */
  readonly what: string
  readonly schema: Schema
  readonly text: string
  /** The version to which `parse` upcasts the value. */
  readonly version: number
  /** `accepted` if a schema checked the value before it was stored, and `parsed` if that schema's result was stored. */
  readonly state: 'unchecked' | 'accepted' | 'parsed'
  /** Returns a new copy of the data in `text`, without using the schema. */
  read(): unknown
  /** @throws if the given schema rejects the value. */
  parse(schema: Schema): Promise<unknown>
}

/** A value for the function, and the record to save before anything acts on the value. */
export interface Received {
  readonly value: unknown
  readonly record: ReceivedRecord | undefined
}

/** Turns stored data into a received value. */
type Patch =
  | readonly [kind: 'value', value: unknown]
  | readonly [kind: 'object', fields: Readonly<Record<string, Patch>>]
  | readonly [kind: 'array', items: Readonly<Record<string, Patch>>, length: number]
  | readonly [kind: 'instance']

/** Stands for an instance of a class in a patched value. */
const INSTANCE = Symbol('instance')

/** Releases with different versions take turns with a run during a deploy or a rollback. */
const VERSIONS_KEPT = 3
const HASH_CHARS = 8

/**
 * Parses a value that has been accepted (accepted-values-stay-accepted). Refinements apply if they pass, because they
 * can choose in a union.
 */
export function parseAccepted(stored: StoredValue): Promise<unknown> {
  return stored.parse(stored.schema).catch(() => stored.parse(withoutRefinements(stored.schema)))
}

/** Returns a new copy of a value, and the same `record` unless that has to change. @throws the errors of `parse` */
export async function receive(
  stored: StoredValue,
  record: ReceivedRecord | undefined,
): Promise<Received> {
  const { what, schema, text, version, state } = stored
  const key = `${version}:${hash('sha256', text, 'base64url').slice(0, HASH_CHARS)}`
  const known = record?.[key] ?? (state === 'parsed' ? '' : undefined)
  const isNew = known === undefined && state === 'unchecked'
  let value = await (isNew ? stored.parse(schema) : parseAccepted(stored))
  const data = stored.read()
  let patch = encodePatch(data, value, what)
  if (known !== undefined && patch !== known) {
    // The cast is safe because `encodePatch` has written the text.
    value = merge(apply(data, decodeResult(known) as Patch | undefined), value, what)
    patch = encodePatch(data, value, what)
  }
  if (patch === known) return { value, record }
  const all = [...new Map(Object.entries(record ?? {})).set(key, patch)]
  return { value, record: Object.fromEntries(all.slice(-VERSIONS_KEPT)) }
}

function encodePatch(data: unknown, value: unknown, what: string): string {
  const patch = diff(data, value)
  if (patch === undefined) return ''
  const subject = `what the schema makes of ${what}`
  try {
    return encodeResult(patch, subject)
  } catch {
    // There can be too many `Temporal` values, or this Node.js cannot read them. The schema then supplies them again.
    return encodeResult(withTemporalAsInstance(patch), subject)
  }
}

function withTemporalAsInstance(patch: Patch): Patch {
  if (patch[0] === 'instance') return patch
  if (patch[0] === 'value') return isTemporal(patch[1]) ? ['instance'] : patch
  const parts = Object.fromEntries(
    Object.entries(patch[1]).map(([key, part]) => [key, withTemporalAsInstance(part)]),
  )
  return patch[0] === 'array' ? ['array', parts, patch[2]] : ['object', parts]
}

function kindOf(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'array'
  if (isPlainObject(value)) return 'object'
  if (types.isDate(value)) return 'date'
  if (isTemporal(value)) return temporalTypeOf(value)
  return ['object', 'function', 'symbol'].includes(typeof value) ? 'instance' : typeof value
}

function fieldOf(parent: unknown, key: string | number): unknown {
  const isOwn = typeof parent === 'object' && parent !== null && Object.hasOwn(parent, key)
  return isOwn ? Reflect.get(parent, key) : undefined
}

function keysOf(...values: readonly unknown[]): readonly string[] {
  return [...new Set(values.filter(isPlainObject).flatMap((each) => Object.keys(each)))]
}

/** Returns `undefined` if the value equals the data. */
function diff(data: unknown, value: unknown): Patch | undefined {
  if (Object.is(data, value) || isSameTemporal(data, value)) return undefined
  if (types.isDate(data) && types.isDate(value) && Object.is(+data, +value)) return undefined
  const kind = kindOf(value)
  if (kind === 'instance') return [kind]
  if (kind !== 'object' && kind !== 'array') return ['value', value]
  const base = kindOf(data) === kind ? data : undefined
  const changes: [string | number, Patch][] = []
  for (const key of Array.isArray(value) ? value.keys() : keysOf(value, base)) {
    const change = diff(fieldOf(base, key), fieldOf(value, key))
    if (change !== undefined) changes.push([key, change])
  }
  const isSame = base !== undefined && changes.length === 0
  if (!Array.isArray(value)) return isSame ? undefined : ['object', Object.fromEntries(changes)]
  if (isSame && fieldOf(base, 'length') === value.length) return undefined
  return ['array', Object.fromEntries(changes), value.length]
}

/** Reverses `diff`. */
function apply(data: unknown, patch: Patch | undefined): unknown {
  if (patch === undefined) return data
  if (patch[0] === 'value') return patch[1]
  if (patch[0] === 'instance') return INSTANCE
  const base = kindOf(data) === patch[0] ? data : undefined
  const changes = new Map(Object.entries(patch[1]))
  const applyAt = (key: string): unknown => apply(fieldOf(base, key), changes.get(key))
  if (patch[0] === 'array') return Array.from({ length: patch[2] }, (_, at) => applyAt(String(at)))
  const fields = keysOf(base, patch[1]).map((key) => [key, applyAt(key)])
  return Object.fromEntries(fields.filter(([, field]) => field !== undefined))
}

/** Returns the first value, with the parts that only the current one can supply (received-values-never-change). */
function merge(first: unknown, current: unknown, what: string): unknown {
  const isFiltered =
    Array.isArray(first) && Array.isArray(current) && first.length !== current.length
  if (first !== undefined && (isFiltered || current === null)) return checkComplete(first, what)
  if (first === undefined || first === INSTANCE) return current
  // The schema may return the class of a polyfill, which is not stored.
  if (isSameTemporal(first, current)) return current
  const hasBoth = first !== null && current !== undefined
  if (hasBoth && kindOf(first) !== kindOf(current)) return current
  if (Array.isArray(first)) return mergeItems(first, current, what)
  if (!isPlainObject(first)) return first
  const mergeAt = (key: string): unknown => merge(fieldOf(first, key), fieldOf(current, key), what)
  return Object.fromEntries(keysOf(current, first).map((key) => [key, mergeAt(key)]))
}

/** Pairs each item with an equal one, because the schema may now sort them, and otherwise by its position. */
function mergeItems(first: readonly unknown[], current: unknown, what: string): unknown {
  const items: readonly unknown[] = Array.isArray(current) ? current : []
  const textOf = (item: unknown): string =>
    canonicalJson(JSON.parse(encodePatch(undefined, [item], what)))
  const byText = Map.groupBy(items.toReversed(), textOf)
  return first.map((item, index) =>
    merge(item, byText.get(textOf(item))?.pop() ?? items[index], what),
  )
}

/** Returns a part that the schema no longer returns. @throws HF_WORKFLOW_INVALID if it is incomplete. */
function checkComplete(first: unknown, what: string): unknown {
  if (!hasInstance(first)) return first
  throw workflowValues.invalidValue(
    `the schema of ${what} returns other instances of a class than the first time, and they cannot be stored. ` +
      'Make its transform return the same values',
  )
}

function hasInstance(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return value === INSTANCE
  return Object.values(value).some(hasInstance)
}
