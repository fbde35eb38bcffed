/**
 * A program's own `globalThis`. It reads through to the host's, and keeps what the program writes.
 *
 * Packages keep singletons there, such as TypeORM's entity metadata. They must not survive a crash
 * or be visible to another process.
 */
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'

const ownGlobals = new WeakMap<ExecutionContext, object>()

/** The host's own descriptor of each global that a program has written. */
const forwarded = new Map<string, PropertyDescriptor | undefined>()

/** Creates the global object of an incarnation. `initial` holds its own values. */
export function createGlobalObject(actor: ExecutionContext, initial: object): object {
  const own: object = Object.assign(Object.create(null), initial)
  ownGlobals.set(actor, own)
  const global: object = new Proxy(own, {
    get: (_, key): unknown => {
      if (key in own) return Reflect.get(own, key)
      return isInherited(key) ? Reflect.get(globalThis, key) : undefined
    },
    has: (_, key) => key in own || isInherited(key),
    set: (_, key, value) => Reflect.set(own, forward(key), value),
    defineProperty: (_, key, descriptor) => Reflect.defineProperty(own, forward(key), descriptor),
    getOwnPropertyDescriptor: (_, key) => {
      if (key in own || !isInherited(key)) return Reflect.getOwnPropertyDescriptor(own, key)
      return { value: Reflect.get(globalThis, key), writable: true, configurable: true }
    },
  })
  Object.assign(own, { global, globalThis: global })
  return global
}

/** Returns a global that the program itself has set, or `undefined`. */
export function readOwnGlobal(actor: ExecutionContext, key: symbol): unknown {
  return Reflect.get(ownGlobals.get(actor) ?? {}, key)
}

/** Makes the bare identifier `key` read the global of whichever process is running. */
export function forward<Key extends string | symbol>(key: Key): Key {
  if (typeof key === 'symbol' || forwarded.has(key)) return key
  const original = Object.getOwnPropertyDescriptor(globalThis, key)
  let hostValue: unknown = Reflect.get(globalThis, key)
  const isDefined = Reflect.defineProperty(globalThis, key, {
    configurable: true,
    get: (): unknown => {
      const own = currentOwn()
      return own !== undefined && key in own ? Reflect.get(own, key) : hostValue
    },
    set: (value: unknown) => {
      const own = currentOwn()
      if (own === undefined) hostValue = value
      else Reflect.set(own, key, value)
    },
  })
  if (isDefined) forwarded.set(key, original)
  return key
}

/** Restores the host's globals. */
export function removeProgramGlobals(): void {
  for (const [key, original] of forwarded) {
    if (original === undefined) Reflect.deleteProperty(globalThis, key)
    else Object.defineProperty(globalThis, key, original)
  }
  forwarded.clear()
}

/** Symbols that packages registered in the host, such as `undici`'s dispatcher, stay hidden. */
function isInherited(key: string | symbol): boolean {
  return typeof key === 'symbol'
    ? Symbol.keyFor(key) === undefined
    : key in globalThis && !(forwarded.has(key) && forwarded.get(key) === undefined)
}

function currentOwn(): object | undefined {
  const actor = currentExecutionContext()
  return actor && ownGlobals.get(actor)
}
