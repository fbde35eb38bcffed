/**
 * The rule for a value that a job or a workflow stores, and that no schema describes (ADR 0110).
 *
 * Plain data is JSON, plus dates, `Temporal` values, bigints, non-finite numbers and `undefined` in an array.
 * The type `Stored` states the same rule for the compiler.
 */
import { types } from 'node:util'
import {
  isTemporal,
  parseTemporal,
  type TemporalValue,
  temporalTypeOf,
} from '../../base/time/temporal.ts'
import { isError } from '../../base/errors/is-error.ts'
import { toDate } from '../../base/world/timestamp.ts'
import { isPlainObject } from './shape.ts'
import type { SizeCounter } from './size.ts'

/** Too few levels to overflow the stack of Node.js or of PostgreSQL's JSON parser. */
const DEPTH_MAX = 500

/** Bounds the time that is spent on fields that are left out, which have no size. */
const VALUES_MAX = 1_000_000

/** The fields of an `Error` that are not enumerable. */
const ERROR_FIELDS = ['name', 'message', 'stack', 'cause', 'errors']

/** Matches the use of a private field, but not of a private method. TypeScript, Babel, esbuild and SWC can rewrite it. */
const PRIVATE_FIELD = /this\.#[\w$]+(?![\w$(])|private_?(?:field_?)?[gs]et\d?\)?\(this\b/i

/** The results of `hasPrivateFields`. */
const withPrivateFields = new WeakMap<object, boolean>()

/**
 * Copies a value as plain data. An instance becomes its `toJSON` result or its enumerable fields.
 * Functions and symbols are left out.
 *
 * @param toError - Creates the error that is thrown for a part whose content would be lost.
 * @throws TooLargeError
 */
export function toPlainData(
  root: unknown,
  size: SizeCounter,
  toError: (message: string, path: readonly string[]) => Error,
): unknown {
  const path: string[] = []
  const ancestors = new Set<unknown>()
  let count = 0

  function copyAt(key: string, value: unknown): unknown {
    if ((count += 1) > VALUES_MAX || path.length >= DEPTH_MAX) {
      const message = `it has more than ${VALUES_MAX} values or ${DEPTH_MAX} levels. Save it elsewhere, and pass its ID`
      throw toError(message, [])
    }
    path.push(key)
    const result = copy(value)
    path.pop()
    return result
  }

  function copy(given: unknown): unknown {
    size.checkBuffer(given)
    const value = unwrap(given, path.at(-1) ?? '')
    if (value === undefined || typeof value === 'function' || typeof value === 'symbol')
      return undefined
    size.addValue(value)
    // JSON writes -0 as 0.
    if (typeof value === 'number') return value + 0
    if (typeof value !== 'object' || value === null) return value
    if (types.isDate(value)) return toDate(value.getTime())
    if (isTemporal(value)) return copyTemporal(value)
    if (ancestors.has(given))
      throw toError('the value is circular. Pass an ID instead of the nested object', path)
    ancestors.add(given)
    const result = Array.isArray(value) ? copyItems(value) : copyFields(value)
    ancestors.delete(given)
    return result
  }

  /** The value can be that of a polyfill, and the copy is what a reader gets. */
  function copyTemporal(value: TemporalValue): TemporalValue {
    const type = temporalTypeOf(value)
    const result = parseTemporal(type, value.toJSON())
    if (result?.toJSON() === value.toJSON()) return result
    if (!('Temporal' in globalThis))
      throw toError(
        `this Node.js was built without Temporal, so it cannot read a Temporal.${type} back. ` +
          "Assign your polyfill's to globalThis.Temporal, or pass value.toString()",
        path,
      )
    throw toError(`the global Temporal.${type} cannot read this value. Pass value.toString()`, path)
  }

  function copyItems(items: readonly unknown[]): unknown[] {
    const commas = Math.max(0, items.length - 1)
    size.add(commas)
    return Array.from(items, (item, index) => copyAt(String(index), item))
  }

  function copyFields(value: object): object {
    const keys = keysOf(value)
    if (hasHiddenContent(value, keys)) {
      const name = String(Reflect.get(Object(value.constructor), 'name'))
      throw toError(`an instance of ${name} would lose its content. ${fixFor(value)}`, path)
    }
    const entries = keys.map((key) => [key, copyAt(key, Reflect.get(value, key))] as const)
    const kept = entries.filter(([, field]) => field !== undefined)
    for (const [key] of kept) size.addKey(key)
    // Unlike an assignment, `fromEntries` treats `__proto__` as an ordinary key.
    return Object.fromEntries(kept)
  }

  return copy(root)
}

function keysOf(value: object): readonly string[] {
  // A typed array is rejected, and has a key for each item.
  if (ArrayBuffer.isView(value)) return []
  const keys = Object.keys(value)
  return isError(value) ? [...new Set([...ERROR_FIELDS, ...keys])] : keys
}

/** Applies `toJSON` once, and unboxes a primitive, as `JSON.stringify` does. */
function unwrap(value: unknown, key: string): unknown {
  if (typeof value !== 'object' || value === null || types.isDate(value)) return value
  if (types.isBoxedPrimitive(value)) return value.valueOf()
  const toJSON: unknown = Reflect.get(value, 'toJSON')
  return typeof toJSON === 'function' && !isTemporal(value) ? toJSON.call(value, key) : value
}

/** True for a container, a stream or a promise, and for an instance that has private fields or only getters. */
function hasHiddenContent(value: object, keys: readonly string[]): boolean {
  if (isThenable(value)) return true
  if (isPlainObject(value)) return false
  if (types.isMap(value) || types.isSet(value) || ArrayBuffer.isView(value)) return true
  if (Symbol.asyncIterator in value) return true
  if (!isError(value) && hasPrivateFields(Object.getPrototypeOf(value))) return true
  if (keys.length > 0) return false
  return Symbol.toStringTag in value || Symbol.iterator in value || hasGetters(value)
}

function isThenable(value: object): boolean {
  return typeof Reflect.get(value, 'then') === 'function'
}

/** Nothing lists the private fields of an object, so this reads the source of its classes. */
function hasPrivateFields(prototype: object | null): boolean {
  if (prototype === null) return false
  return withPrivateFields.getOrInsertComputed(
    prototype,
    () =>
      PRIVATE_FIELD.test(String(prototype.constructor)) ||
      hasPrivateFields(Object.getPrototypeOf(prototype)),
  )
}

function hasGetters(value: object): boolean {
  for (let each = Object.getPrototypeOf(value); each !== null; each = Object.getPrototypeOf(each)) {
    const properties = Object.entries(Object.getOwnPropertyDescriptors(each))
    if (properties.some(([name, property]) => 'get' in property && name !== '__proto__'))
      return true
  }
  return false
}

function fixFor(value: object): string {
  if (isThenable(value)) return 'Await it first'
  if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value))
    return "Pass Buffer.from(value).toString('base64')"
  return Symbol.iterator in value
    ? 'Pass [...value]'
    : 'Pass the fields that you need, or give its class a `toJSON`'
}
