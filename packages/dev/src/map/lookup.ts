/**
 * Checked lookups in arrays and maps. The compiler cannot tell that an index is in range, and an
 * unnoticed `undefined` would turn into NaN in the map's calculations.
 */
import { assert } from 'holdfast/internal'

/** Returns the element at `index`, and asserts that it exists. */
export function at<T>(all: readonly T[], index: number): T {
  const found = all[index]
  assert(found !== undefined, `index ${index} is within an array of length ${all.length}`)
  return found
}

/** Returns the value for `key`, and asserts that it exists. */
export function get<Key, Value>(all: ReadonlyMap<Key, Value>, key: Key): Value {
  const found = all.get(key)
  assert(found !== undefined, `the key '${String(key)}' exists`)
  return found
}
