/**
 * Compares values deeply. `isDeepStrictEqual` alone takes any two `Temporal` values of one class for equal, because
 * they have no properties of their own.
 */
import { isDeepStrictEqual, types } from 'node:util'
import { isSameTemporal, isTemporal } from '../../base/time/temporal.ts'

/** Like `isDeepStrictEqual`, but it also compares the `Temporal` values in objects, arrays, maps and sets. */
export function isSameData(one: unknown, other: unknown): boolean {
  return isDeepStrictEqual(one, other) && hasSameTemporals(one, other, [])
}

/** The two values have the same structure. */
function hasSameTemporals(one: unknown, other: unknown, ancestors: unknown[]): boolean {
  if (one === other || typeof one !== 'object' || one === null) return true
  if (isTemporal(one)) return isSameTemporal(one, other)
  if (ancestors.includes(one) || ArrayBuffer.isView(one)) return true
  ancestors.push(one)
  const isSame = pairsOf(one, other).every(([left, right]) =>
    hasSameTemporals(left, right, ancestors),
  )
  ancestors.pop()
  return isSame
}

function pairsOf(one: object, other: unknown): readonly (readonly [unknown, unknown])[] {
  if (types.isMap(one) && types.isMap(other)) {
    const entries = [...other]
    return Array.from(one, ([key, item], index) =>
      other.has(key) ? [item, other.get(key)] : [[key, item], entries[index]],
    )
  }
  if (types.isSet(one) && types.isSet(other))
    return [[[...one].filter(isTemporal), [...other].filter(isTemporal)]]
  return Object.keys(one).map((key) => [Reflect.get(one, key), Reflect.get(Object(other), key)])
}
