/**
 * The simulator's use of the disk cache, for migrated databases and transpiled programs.
 *
 * Invariant:
 *   disk-cache-changes-no-run: A run is the same with and without an entry, because a key has everything that its value
 *     depends on.
 */
import { fileURLToPath } from 'node:url'
import { deserialize, serialize } from 'node:v8'
import { type DiskCache, openImageCache } from 'holdfast/internal'
import { runOutsideSimulation } from '../kernel/current-process.ts'
import { hashSources } from './source-hash.ts'

/** A function is called only if the cache is on. */
type Key = string | (() => string)

let current: { readonly cache: DiskCache; readonly codeHash: string } | undefined
let ownCodeHash: Promise<string> | undefined

/** Identifies the code of Holdfast and of these tools, which their version number would not do. */
export async function hashOwnCode(): Promise<string> {
  return (ownCodeHash ??= hashPackages())
}

async function hashPackages(): Promise<string> {
  const packages = [
    new URL('.', import.meta.resolve('holdfast/internal')),
    new URL('../..', import.meta.url),
  ]
  const hashes = await Promise.all(packages.map(async (each) => hashSources(fileURLToPath(each))))
  return hashes.join()
}

/** Turns the cache on until the result is disposed. It is off at first. `codeHash` is that of `hashOwnCode`. */
export function useDiskCache(cache: DiskCache, codeHash: string): Disposable {
  const previous = current
  current = { cache, codeHash }
  return { [Symbol.dispose]: () => void (current = previous) }
}

// oxlint-disable typescript/no-unnecessary-type-parameters -- The key determines the type.

/** Returns what was written with this key. */
export function readCached<Value>(key: Key): Value | undefined {
  return attempt(key, (cache, fullKey): Value | undefined => {
    const bytes = cache.read(fullKey)
    return bytes && deserialize(bytes)
  })
}

/** Writes an entry. `create` is called only if the cache is on, and may return `undefined`. */
export function writeCached(key: Key, create: () => unknown): void {
  attempt(key, (cache, fullKey) => {
    const value = create()
    if (value !== undefined) cache.write(fullKey, serialize(value))
  })
}

function attempt<Result>(
  key: Key,
  work: (cache: DiskCache, fullKey: string) => Result,
): Result | undefined {
  if (current === undefined) return undefined
  const { cache, codeHash } = current
  const fullKey = `${codeHash} ${typeof key === 'string' ? key : key()}`
  try {
    return runOutsideSimulation(() => work(cache, fullKey))
  } catch {
    // Another version of V8 may have serialized it (disk-cache-failure-costs-time).
    return undefined
  }
}

/** The cache for the output of `initdb`. It is always on, and its entries outlive a change of Holdfast's code. */
export const initdbCache: Pick<DiskCache, 'read' | 'write'> = {
  read: (key) => runOutsideSimulation(() => openImageCache('empty').read(key)),
  write: (key, value) => runOutsideSimulation(() => openImageCache('empty').write(key, value)),
}
