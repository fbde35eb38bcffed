/**
 * Keeps what is slow to compute, such as a migrated database, from one process to the next.
 *
 * Invariants:
 *   disk-cache-changes-no-run: A run is the same with and without an entry, because a key has everything that its value
 *     depends on.
 *   disk-cache-failure-costs-time: An entry that cannot be read or written only costs time. Entries are written
 *     atomically.
 *   disk-cache-is-bounded: The folder has at most `BYTES_MAX`. The least recently used entries are removed first.
 */
import { hash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { runOutsideSimulation } from '../kernel/current-process.ts'

// Captured before the simulation replaces them.
const {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} = fs

const BYTES_MAX = 512 * 1024 * 1024

/** Where the entries are, and the code that they belong to. */
export interface DiskCache {
  readonly folder: string
  readonly version: string
}

/** A function is called only if the cache is on. */
type Key = string | (() => string)

let cache: DiskCache | undefined

/** Turns the cache on or off for this process. It is off at first. */
export function useDiskCache(wanted: DiskCache | undefined): void {
  cache = wanted
}

// oxlint-disable typescript/no-unnecessary-type-parameters -- The key determines the type.

/** Returns what was written with this key. */
export function readCached<Value>(key: Key): Value | undefined {
  return attempt(key, (path) => {
    const value: Value = deserialize(readFileSync(path))
    utimesSync(path, new Date(), new Date())
    return value
  })
}

/** Writes an entry. `create` is called only if the cache is on, and may return `undefined`. */
export function writeCached(key: Key, create: () => unknown): void {
  attempt(key, (path, { folder }) => {
    const value = create()
    if (value === undefined) return
    mkdirSync(folder, { recursive: true })
    writeFileSync(`${path}.${process.pid}`, serialize(value))
    renameSync(`${path}.${process.pid}`, path)
    evict(folder)
  })
}

function attempt<Result>(
  key: Key,
  work: (path: string, cache: DiskCache) => Result,
): Result | undefined {
  const current = cache
  if (current === undefined) return undefined
  const path = join(
    current.folder,
    hash('sha256', `${current.version} ${typeof key === 'string' ? key : key()}`),
  )
  try {
    return runOutsideSimulation(() => work(path, current))
  } catch {
    // See `disk-cache-failure-costs-time`.
    return undefined
  }
}

function evict(folder: string): void {
  const entries = readdirSync(folder).map((name) => ({ name, stats: statSync(join(folder, name)) }))
  let bytes = 0
  for (const { name, stats } of entries.toSorted((a, b) => b.stats.mtimeMs - a.stats.mtimeMs))
    if ((bytes += stats.size) > BYTES_MAX) rmSync(join(folder, name), { force: true })
}
