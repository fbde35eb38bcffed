/**
 * Finds an outer variable that a workflow's step has changed. A replay skips the step and loses the change.
 *
 * It compares the scopes around the step's function with those in a replay, which only the inspector can read.
 * A scope outside the workflow's function is the same in both, so a counter in a test or a cache is not reported.
 */
import { Session } from 'node:inspector'
import { isDeepStrictEqual } from 'node:util'

type Scopes = readonly { readonly object: Readonly<Record<string, unknown>> }[]

const KEY = 'holdfast.closure'

/** Returns the name of a variable whose data differs. Functions, promises and clients are not compared. */
export function findChangedVariable(live: object, replayed: object): string | undefined {
  const others = readScopes(replayed)
  for (const [index, { object }] of readScopes(live).entries()) {
    const other = others[index]?.object ?? object
    const names = other === object ? [] : Object.keys(object)
    const name = names.find((each) => isDifferentData(object[each], other[each]))
    if (name !== undefined) return name
  }
  return undefined
}

function isDifferentData(one: unknown, other: unknown): boolean {
  try {
    return one !== other && !isDeepStrictEqual(structuredClone(one), structuredClone(other))
  } catch {
    return false
  }
}

/** A session in the same thread responds synchronously. */
function readScopes(closure: object): Scopes {
  const slot: { closure: object; scopes: Scopes } = { closure, scopes: [] }
  const session = new Session()
  session.connect()
  Reflect.set(globalThis, KEY, slot)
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
  Reflect.deleteProperty(globalThis, KEY)
  session.disconnect()
  return slot.scopes
}
