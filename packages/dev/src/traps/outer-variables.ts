/**
 * Finds an outer variable that a workflow's step has changed. A replay skips the step and loses the change.
 *
 * It compares the scopes around the step's function with those in a replay, which only the inspector can read.
 * A scope outside the workflow's function is the same in both, so a counter in a test or a cache is not reported.
 */
import { Session } from 'node:inspector'
import { isDeepStrictEqual, types } from 'node:util'
import { isPlainObject, isTemporal, mainRealm } from 'holdfast/internal'

type Scopes = readonly { readonly object: Readonly<Record<string, unknown>> }[]

const KEY = 'holdfast.closure'

/** The depth to which plain objects are compared field by field. */
const DEPTH_MAX = 5

/**
 * Returns the name of a variable whose data differs. Promises and clients are not compared. Of a function in a variable,
 * the scopes are compared, because a helper may have wrapped the step's own function.
 */
export function findChangedVariable(
  live: object,
  replayed: object,
  isNested: boolean = false,
): string | undefined {
  const others = readScopes(replayed)
  for (const [index, { object }] of readScopes(live).entries()) {
    const other = others[index]?.object ?? object
    for (const name of other === object ? [] : Object.keys(object)) {
      const [one, again] = [readVariable(object, name), readVariable(other, name)]
      if (isDifferentData(one, again, DEPTH_MAX)) return name
      if (isNested || one === again || typeof one !== 'function' || typeof again !== 'function')
        continue
      const inner = findChangedVariable(one, again, true)
      if (inner !== undefined) return inner
    }
  }
  return undefined
}

/** Reading a variable throws until the function has reached its declaration. */
function readVariable(scope: object, name: string): unknown {
  try {
    return Reflect.get(scope, name)
  } catch {
    return undefined
  }
}

function isDifferentData(one: unknown, other: unknown, depth: number): boolean {
  try {
    if (one === other) return false
    if (depth > 0 && isPlainObject(one) && isPlainObject(other))
      return Object.keys({ ...one, ...other }).some((key) =>
        isDifferentData(one[key], other[key], depth - 1),
      )
    return !isDeepStrictEqual(copyData(one), copyData(other))
  } catch {
    return false
  }
}

/** @throws if the value is no data, such as a promise or a client. */
function copyData(value: unknown): unknown {
  return structuredClone(withTemporalAsText(value, DEPTH_MAX))
}

/** `structuredClone` refuses `Temporal` values. */
function withTemporalAsText(value: unknown, depth: number): unknown {
  if (isTemporal(value)) return `${value[Symbol.toStringTag]} ${value.toJSON()}`
  if (depth === 0) return value
  const convert = (part: unknown): unknown => withTemporalAsText(part, depth - 1)
  if (Array.isArray(value)) return value.map(convert)
  if (types.isSet(value)) return new Set(Array.from(value, convert))
  if (types.isMap(value))
    return new Map(Array.from(value, ([key, item]) => [convert(key), convert(item)]))
  if (!isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, convert(part)]))
}

/** A session in the same thread responds synchronously. */
function readScopes(closure: object): Scopes {
  const slot: { closure: object; scopes: Scopes } = { closure, scopes: [] }
  const session = new Session()
  session.connect()
  Reflect.set(mainRealm(), KEY, slot)
  session.post('Runtime.evaluate', { expression: `this['${KEY}']?.closure` }, (_, evaluated) => {
    const objectId = evaluated?.result.objectId ?? ''
    session.post('Runtime.getProperties', { objectId, ownProperties: true }, (_error, found) => {
      const scopes = found?.internalProperties?.find(({ name }) => name === '[[Scopes]]')
      const functionDeclaration = `function () { globalThis['${KEY}'].scopes = Array.from(this) }`
      session.post('Runtime.callFunctionOn', {
        objectId: scopes?.value?.objectId ?? '',
        functionDeclaration,
      })
    })
  })
  Reflect.deleteProperty(mainRealm(), KEY)
  session.disconnect()
  return slot.scopes
}
