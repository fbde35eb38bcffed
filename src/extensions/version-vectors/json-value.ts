/**
 * Checks and compares the JSON values of siblings. Replicas converge only if storing and sending a
 * value does not change it.
 */

/** The deepest nesting of a value. The limit also rejects cycles. */
export const DEPTH_MAX = 64

/** Returns true for an object that is not an array or an instance of a class. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Returns true if JSON preserves the value. A property that is `undefined` counts as absent. */
export function isJson(value: unknown, depth = 0): boolean {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return true
  if (typeof value === 'number') return Number.isFinite(value)
  if (depth === DEPTH_MAX) return false
  const isJsonChild = (child: unknown): boolean => isJson(child, depth + 1)
  // Spreading turns the holes of a sparse array into `undefined`.
  if (Array.isArray(value)) return [...value].every(isJsonChild)
  return isPlainObject(value) && listProperties(value).every(([, child]) => isJsonChild(child))
}

/** Compares JSON values regardless of the order of properties, which `jsonb` changes. */
export function isSameJson(left: unknown, right: unknown): boolean {
  if (Array.isArray(left) && Array.isArray(right))
    return left.length === right.length && left.every((each, at) => isSameJson(each, right[at]))
  if (!isPlainObject(left) || !isPlainObject(right)) return left === right
  const properties = listProperties(left)
  return (
    properties.length === listProperties(right).length &&
    properties.every(([name, each]) => Object.hasOwn(right, name) && isSameJson(each, right[name]))
  )
}

function listProperties(object: Readonly<Record<string, unknown>>): [string, unknown][] {
  return Object.entries(object).filter(([, value]) => value !== undefined)
}
