/**
 * Copies the values that a handler receives, once for each attempt of its transaction.
 *
 * A deadlock or a serialization failure runs the handler again. If the first attempt had modified
 * its input, for example with `input.ids.splice(0, 100)`, the second would commit only part of the
 * request.
 */
import { types } from 'node:util'
import { toDate } from '../base/world/timestamp.ts'

/**
 * Copies plain objects, arrays, dates, maps and sets at every depth. Other class instances cannot
 * be copied faithfully, so all attempts share them.
 */
export function copyForAttempt(value: unknown): unknown {
  return isObject(value) ? copy(value, new Map()) : value
}

/** `copies` preserves cycles and shared references. */
function copy(value: unknown, copies: Map<object, unknown>): unknown {
  if (!isObject(value)) return value
  if (copies.has(value)) return copies.get(value)
  const result = shallowCopy(value)
  if (result === undefined) return value
  copies.set(value, result)
  if (result instanceof Map && value instanceof Map) {
    for (const [key, item] of value) result.set(key, copy(item, copies))
  } else if (result instanceof Set && value instanceof Set) {
    for (const item of value) result.add(copy(item, copies))
  } else {
    for (const [key, item] of Object.entries(result))
      if (isObject(item)) Reflect.set(result, key, copy(item, copies))
  }
  return result
}

/** Maps and sets are returned empty. The result is `undefined` for a value that must be shared. */
function shallowCopy(value: object): object | undefined {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype) return { ...value }
  if (prototype === Array.prototype && Array.isArray(value)) return [...value]
  if (prototype === null) return Object.assign(Object.create(null), value)
  if (prototype === Map.prototype) return new Map()
  if (prototype === Set.prototype) return new Set()
  return types.isDate(value) && value.constructor.name === 'Date'
    ? toDate(value.getTime())
    : undefined
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
