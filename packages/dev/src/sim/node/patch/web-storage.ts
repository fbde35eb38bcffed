/**
 * Gives each incarnation its own `sessionStorage`, and refuses a `localStorage`, which is a real file.
 */
import type { ExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { type Call, replaceGetter } from './replace.ts'

const LOCAL_STORAGE_VIOLATION =
  'used `localStorage`, which is a real file (start Node.js without `--localstorage-file`)'

const storages = new WeakMap<ExecutionContext, object>()

/** Returns the patches for both kinds of storage. */
export function webStoragePatches(): readonly Patch[] {
  return [
    ...replaceGetter(globalThis, 'sessionStorage', ({ actor }) =>
      storages.getOrInsertComputed(actor, createStorage),
    ),
    // Node.js makes the property enumerable if it has a file. Otherwise, its value is `undefined`.
    ...(Object.prototype.propertyIsEnumerable.call(globalThis, 'localStorage')
      ? replaceGetter(globalThis, 'localStorage', refuseLocalStorage)
      : []),
  ]
}

function refuseLocalStorage({ actor, real }: Call): unknown {
  const storage = real()
  if (storage === undefined) return undefined
  // Libraries test for it with `typeof`, so only its use is refused.
  const refuse = (): never => {
    const error = new Error('localStorage is not allowed in a simulated process.')
    actor.onUnsimulatedIo(LOCAL_STORAGE_VIOLATION, error.stack)
    throw error
  }
  return new Proxy({}, { get: refuse, set: refuse, deleteProperty: refuse, ownKeys: refuse })
}

/** As in Node.js, the items are also properties of the storage. */
function createStorage(): object {
  const items: Record<string | symbol, string> = Object.create(null)
  const methods = {
    get length(): number {
      return Object.keys(items).length
    },
    key: (index: number): string | null => Object.keys(items)[index] ?? null,
    getItem: (key: string): string | null => items[key] ?? null,
    setItem: (key: string, value: unknown): void => void Reflect.set(items, key, String(value)),
    removeItem: (key: string): void => void Reflect.deleteProperty(items, key),
    clear: (): void => Object.keys(items).forEach(methods.removeItem),
  }
  return new Proxy(items, {
    get: (_, key): unknown => (key in methods ? Reflect.get(methods, key) : items[key]),
    set: (_, key, value) => Reflect.set(items, key, String(value)),
    has: (_, key) => key in methods || key in items,
  })
}
