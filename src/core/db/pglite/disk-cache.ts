/**
 * Keeps what is slow to compute, such as the image of a database, from one process to the next.
 *
 * The caller's key must contain everything that the value depends on.
 *
 * Invariants:
 *   disk-cache-failure-costs-time: An entry that cannot be read or written only costs time.
 *   disk-cache-entries-are-whole: An entry is renamed into place, so concurrent or killed writers leave no part of one.
 *     Its checksum reveals later damage, as by a power loss.
 *   disk-cache-trusts-only-its-user: A folder or an entry that belongs to another user is not used.
 *   disk-cache-is-bounded: After a write, the folder has at most `bytesMax`. The least recently used files are removed
 *     first, including those that a killed writer has left.
 */
import { hash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { crc32 } from 'node:zlib'
import { nodeClock, nodeRandom } from '../../base/world/node.ts'
import { pgliteManifest } from './locate-package.ts'

// Captured before a simulation replaces them.
const { closeSync, fstatSync, lstatSync, mkdirSync, openSync } = fs
const { readdirSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } = fs

const BYTES_MAX = 512 * 1024 * 1024

/** An entry ends with the CRC-32 of its key and its value. */
const CHECKSUM_BYTES = 4

/**
 * Returns a cache for database images, in the conventional folder `node_modules/.cache/holdfast`. Each kind has its own
 * folder, so that many migrated images do not evict an empty one, which takes much longer to create.
 */
export function openImageCache(kind: 'empty' | 'migrated'): DiskCache {
  return new DiskCache(fileURLToPath(new URL(`../../.cache/holdfast/${kind}`, pgliteManifest())))
}

/** A folder of entries. Its methods are synchronous, because a simulated database starts under virtual time. */
export class DiskCache {
  readonly #folder: string
  readonly #bytesMax: number

  constructor(folder: string, bytesMax: number = BYTES_MAX) {
    this.#folder = folder
    this.#bytesMax = bytesMax
  }

  /** Returns a copy of what was written with this key. */
  read(key: string): Buffer<ArrayBuffer> | undefined {
    try {
      const path = this.locate(key)
      const entry = readOwnFile(path)
      markAsUsed(path)
      const value = entry.subarray(0, -CHECKSUM_BYTES)
      return entry.subarray(-CHECKSUM_BYTES).equals(checksum(key, value)) ? value : undefined
    } catch {
      // See `disk-cache-failure-costs-time`.
      return undefined
    }
  }

  write(key: string, value: Uint8Array): void {
    try {
      const path = this.locate(key)
      // A process ID would not tell threads or containers apart.
      const partial = `${path}.${nodeRandom.hex(8)}.partial`
      try {
        writeFileSync(partial, value, { flag: 'wx', mode: 0o600 })
        writeFileSync(partial, checksum(key, value), { flag: 'a', mode: 0o600 })
        renameSync(partial, path)
      } finally {
        rmSync(partial, { force: true })
      }
      this.#evict()
    } catch {
      // See `disk-cache-failure-costs-time`.
    }
  }

  /** Returns the path of an entry, and creates the folder. @throws Error if the folder cannot be used. */
  locate(key: string): string {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 })
    assertOwn(lstatSync(this.#folder))
    return join(this.#folder, hash('sha256', key))
  }

  #evict(): void {
    const files = readdirSync(this.#folder).flatMap((name) => {
      const path = join(this.#folder, name)
      // Another process may have renamed or removed it.
      const stats = lstatSync(path, { throwIfNoEntry: false })
      return stats?.isFile() === true ? [{ path, stats }] : []
    })
    let bytes = 0
    for (const { path, stats } of files.toSorted((a, b) => b.stats.mtimeMs - a.stats.mtimeMs)) {
      bytes += stats.size
      if (bytes > this.#bytesMax) rmSync(path, { force: true })
    }
  }
}

/** Checks the open file, because the path could be replaced meanwhile. */
function readOwnFile(path: string): Buffer<ArrayBuffer> {
  const file = openSync(path, 'r')
  try {
    assertOwn(fstatSync(file))
    return readFileSync(file)
  } finally {
    closeSync(file)
  }
}

function markAsUsed(path: string): void {
  const nowSeconds = nodeClock.wallMs() / 1_000
  try {
    utimesSync(path, nowSeconds, nowSeconds)
  } catch {
    // A read-only cache is still useful.
  }
}

/** Windows has no user IDs. */
function assertOwn({ uid }: fs.Stats): void {
  if (uid !== (process.geteuid?.() ?? uid)) throw new Error('it belongs to another user')
}

function checksum(key: string, value: Uint8Array): Buffer {
  const bytes = Buffer.alloc(CHECKSUM_BYTES)
  bytes.writeUInt32LE(crc32(value, crc32(key)))
  return bytes
}
