/**
 * Freezes declarations, so that what the map shows is what runs.
 */

/**
 * Recursively freezes plain objects and arrays. Functions, class instances and schemas are not
 * frozen.
 */
export function deepFreeze<T>(value: T): T {
  if (!isPlain(value) || Object.isFrozen(value)) return value
  for (const inner of Object.values(value)) deepFreeze(inner)
  return Object.freeze(value)
}

function isPlain(value: unknown): value is object {
  if (Array.isArray(value)) return true
  if (typeof value !== 'object' || value === null || '~standard' in value) return false
  // `Object.prototype` differs between realms.
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
