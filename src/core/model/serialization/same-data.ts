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
  const isSame =
    types.isMap(one) || types.isSet(one)
      ? hasSameTemporals(...alignItems(one, other), ancestors)
      : Object.keys(one).every((key) =>
          hasSameTemporals(Reflect.get(one, key), Reflect.get(Object(other), key), ancestors),
        )
  ancestors.pop()
  return isSame
}

/** Lists the items of two maps or sets that correspond. Those without an identical key are paired in their order. */
function alignItems(one: object, other: unknown): readonly [unknown[], unknown[]] {
  if (types.isSet(one) && types.isSet(other))
    return [[...one].filter(isTemporal), [...other].filter(isTemporal)]
  if (!types.isMap(one) || !types.isMap(other)) return [[], []]
  const entries = [...other]
  const aligned = Array.from(one.keys(), (key, index) =>
    other.has(key) ? [key, other.get(key)] : entries[index],
  )
  return [[...one], aligned]
}
