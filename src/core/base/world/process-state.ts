/** State that belongs to the process. Each bundle, and each hot reload, can have its own copy of Holdfast. */

/** Returns the value that the first copy of Holdfast has created under `name`. If its shape changes, rename it. */
export function processState<T>(name: string, create: () => T): T {
  const key = Symbol.for(`holdfast.${name}`)
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: create() })
  return Reflect.get(globalThis, key)
}
