/**
 * The disk of one incarnation: the host's files, which it can read, under a private layer that
 * receives its writes. As in a container, the layer is lost when the process ends.
 *
 * Invariants:
 *   host-files-are-never-changed: A program never changes a file of the host.
 *   writes-are-private-to-incarnation: An incarnation reads its own writes, and no other incarnation does.
 *   file-metadata-is-deterministic: The names and times of the files that a program creates depend only on the seed.
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { EPOCH_MS } from '../../kernel/process.ts'

/** These files describe the host process, so they differ between runs. They appear not to exist. */
const HOST_STATE = /^\/(?:proc|sys)\/|^\/dev\/u?random$/

/** Node.js does not export the class of the statistics that have `bigint` values. */
function isStats(value: unknown): value is fs.Stats | fs.BigIntStats {
  return typeof value === 'object' && value !== null && 'birthtimeMs' in value
}

/** Maps the paths that a program uses to real ones. Call it outside the simulation. */
export class PrivateDisk {
  /** The descriptors that the program has open, with their real paths. */
  readonly descriptors: Map<number, string> = new Map()
  /** The simulated time of the last change to each private path, in ms since the epoch. */
  readonly #changedMs = new Map<string, number>()
  readonly #cwd: () => string
  /** The real folder of the private layer, which is created by the first write. */
  #root: string | undefined

  constructor(cwd: () => string) {
    this.#cwd = cwd
  }

  /** Returns the absolute path as the program sees it. */
  toAbsolute(path: unknown): string {
    return resolve(this.#cwd(), path instanceof URL ? fileURLToPath(path) : String(path))
  }

  /** Returns the real locations of a path that exist, starting with the private one. */
  findLayers(path: unknown): readonly string[] {
    const absolute = this.toAbsolute(path)
    const own = this.#root === undefined ? [] : [join(this.#root, absolute)]
    return [...own, absolute].filter((each) => fs.existsSync(each))
  }

  /** Returns the real path to read from. */
  forReading(path: unknown): string {
    const absolute = this.toAbsolute(path)
    if (HOST_STATE.test(absolute)) return join('/not-simulated', absolute)
    return (this.#root && this.findLayers(path)[0]) ?? absolute
  }

  /** Returns the real path to write to, after copying the host's file or folder there. */
  forWriting(path: unknown): string {
    const absolute = this.toAbsolute(path)
    this.#root ??= fs.mkdtempSync(join(tmpdir(), 'holdfast-disk-'))
    const own = join(this.#root, absolute)
    if (fs.existsSync(own)) return own
    if (fs.existsSync(dirname(absolute))) fs.mkdirSync(dirname(own), { recursive: true })
    const stats = fs.statSync(absolute, { throwIfNoEntry: false })
    if (stats?.isDirectory() === true) fs.mkdirSync(own)
    else if (stats?.isFile() === true) fs.writeFileSync(own, fs.readFileSync(absolute))
    return own
  }

  /** Records a change to a real path. */
  touch(realPath: string, nowMs: number): void {
    this.#changedMs.set(realPath, nowMs)
  }

  /**
   * Replaces the times and the inode of a private file, which would differ between runs
   * (file-metadata-is-deterministic).
   */
  hideHostState(realPath: string, stats: unknown): void {
    if (!isStats(stats) || this.hideRoot(realPath) === realPath) return
    const ms = this.#changedMs.get(realPath) ?? EPOCH_MS
    const isBigInt = typeof stats.ino === 'bigint'
    Object.assign(stats, { ino: isBigInt ? 0n : 0 })
    for (const name of ['atime', 'mtime', 'ctime', 'birthtime']) {
      Object.assign(stats, {
        [name]: new Date(ms),
        [`${name}Ms`]: isBigInt ? BigInt(ms) : ms,
        ...(isBigInt && { [`${name}Ns`]: BigInt(ms) * 1_000_000n }),
        [`${name}Instant`]: globalThis.Temporal?.Instant.fromEpochMilliseconds(ms),
      })
    }
  }

  /** Removes the location of the private layer from a path or a message. */
  hideRoot(text: string): string {
    return this.#root === undefined ? text : text.replaceAll(this.#root, '')
  }

  /** Closes the open files and deletes the private layer. */
  dispose(): void {
    for (const descriptor of this.descriptors.keys()) fs.closeSync(descriptor)
    this.descriptors.clear()
    if (this.#root !== undefined) fs.rmSync(this.#root, { recursive: true, force: true })
    this.#root = undefined
  }
}
