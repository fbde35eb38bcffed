/**
 * Caches the output of `initdb` on disk, so that the simulator creates an empty database only once
 * per machine.
 *
 * `initdb` takes four seconds of CPU time, and every process of a fuzzing run would otherwise
 * repeat it. Under the simulated clock and randomness, its output is bit-identical everywhere, so a
 * cached copy is equivalent and loads in a tenth of the time.
 *
 * Invariants:
 *   initdb-cache-is-versioned: A cache entry is keyed by the PGlite version and the `initdb` arguments, and is written
 *     atomically.
 *   initdb-cache-is-optional: If the cache is not writable, each process runs `initdb` once, and behavior is otherwise
 *     the same.
 */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { pgliteManifest, pgliteVersion } from 'holdfast/internal'

/** The entries that this process has already created or read. */
const loaded = new Map<string, Promise<Blob>>()

/** Returns the cached files for these arguments, calling `create` on a cache miss. */
export async function getCachedInitdbFiles(
  args: readonly string[],
  create: () => Promise<Blob>,
  folder: string = defaultCacheFolder(),
): Promise<Blob> {
  const path = join(folder, `pglite-${pgliteVersion()}${args.join('')}.tar`)
  return loaded.getOrInsertComputed(path, () => readOrCreate(path, create))
}

async function readOrCreate(path: string, create: () => Promise<Blob>): Promise<Blob> {
  const cached = read(path)
  if (cached !== undefined) return new Blob([cached])
  const files = await create()
  write(path, new Uint8Array(await files.arrayBuffer()))
  return files
}

// Uses synchronous I/O, because a simulated database starts under virtual time.
function read(path: string): Uint8Array<ArrayBuffer> | undefined {
  try {
    return readFileSync(path)
  } catch {
    return undefined
  }
}

function write(path: string, bytes: Uint8Array): void {
  const partial = `${path}.${process.pid}.partial`
  try {
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(partial, bytes)
    renameSync(partial, path)
  } catch {
    // initdb-cache-is-optional: a read-only or full cache folder only costs time.
  }
}

/** Returns the conventional cache folder for build tools, `node_modules/.cache/holdfast`. */
function defaultCacheFolder(): string {
  return fileURLToPath(new URL('../../.cache/holdfast/', pgliteManifest()))
}
