/**
 * An exclusive file lock that is released automatically when the process that holds it exits.
 *
 * Only the kernel reliably knows whether a process is alive, across containers and after any kind
 * of exit. Node.js does not expose kernel file locks, but its built-in SQLite uses them, so holding
 * an exclusive transaction on an empty database holds the lock. A separate owner file identifies
 * the holder for error messages.
 *
 * Invariants:
 *   one-lock-holder-per-machine: At most one process per machine holds the lock, even if containers share a directory
 *     and a host name.
 *   dead-local-owner-loses-lock: The lock of a dead owner is taken over, unless that owner was on another host. A
 *     shared disk may not expose the locks of other hosts.
 *
 * The process that holds the lock must not open the SQLite file in any other way, for example by
 * copying the directory for a backup. Closing any descriptor of a file releases all of that
 * process's POSIX locks on the file.
 *
 * Rejected: checking whether the owner's process ID exists. A process in another container is not
 * visible under its ID, so a live owner there would be considered dead.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import type { DatabaseSync } from 'node:sqlite'
import { HoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'

/** The process that holds the lock. */
interface Owner {
  readonly pid: number
  readonly host: string
}

/**
 * The locks that this process holds. Without a reference, garbage collection would close the
 * database and release its lock.
 */
const heldLocks = new Set<DatabaseSync>()

/** A lock that this process holds. */
export class FileLock {
  readonly #path: string
  readonly #database: DatabaseSync

  private constructor(path: string, database: DatabaseSync) {
    this.#path = path
    this.#database = database
  }

  /**
   * Acquires the lock.
   *
   * @throws HF_DB_IN_USE (effect none), which names the process that holds it.
   */
  static acquire(path: string): FileLock {
    // Most processes that import this module never take a lock, so SQLite is loaded only here.
    const sqlite = process.getBuiltinModule('node:sqlite')
    const database = new sqlite.DatabaseSync(`${path}.held`)
    try {
      // Nothing is ever written, so the journal does not need a file.
      database.exec('pragma journal_mode = memory; begin exclusive')
      const { host } = readOwner(path) ?? currentOwner()
      if (host !== hostname()) throw inUseError(path)
      writeOwner(path)
    } catch (error) {
      database.close()
      throw isBusy(error) ? inUseError(path) : error
    }
    heldLocks.add(database)
    return new FileLock(path, database)
  }

  release(): void {
    if (!heldLocks.delete(this.#database)) return
    rmSync(this.#path, { force: true })
    // Keep the SQLite file. If it were deleted, one process could lock the old file while another
    // locks a new one.
    this.#database.close()
  }
}

/** Writes the owner file atomically. */
function writeOwner(path: string): void {
  writeFileSync(`${path}.new`, JSON.stringify(currentOwner()))
  renameSync(`${path}.new`, path)
}

function currentOwner(): Owner {
  return { pid: process.pid, host: hostname() }
}

/**
 * Returns the owner, `undefined` if there is no owner file, or `UNKNOWN_OWNER` if the file cannot
 * be parsed.
 */
function readOwner(path: string): Owner | undefined {
  try {
    const owner: Partial<Owner> = JSON.parse(readFileSync(path, 'utf8'))
    return { ...UNKNOWN_OWNER, ...owner }
  } catch (error) {
    if (error instanceof SyntaxError) return UNKNOWN_OWNER
    if (isError(error) && Reflect.get(error, 'code') === 'ENOENT') return undefined
    throw error
  }
}

const UNKNOWN_OWNER: Owner = { pid: 0, host: '' }

/** Returns true for SQLITE_BUSY, which means that the lock is already held. */
function isBusy(error: unknown): boolean {
  return isError(error) && Reflect.get(error, 'errcode') === 5
}

function inUseError(path: string): HoldfastError {
  const owner = readOwner(path)
  if (owner === undefined || owner.host === hostname()) {
    const holder = owner === undefined ? 'another process' : `process ${owner.pid}`
    return new HoldfastError('HF_DB_IN_USE', { detail: `${holder} holds ${path}` })
  }
  return new HoldfastError('HF_DB_IN_USE', {
    detail: `${path} is held by process ${owner.pid} on host '${owner.host}', which cannot be checked from this host`,
    fix: `Stop that process. If you are sure that it has exited, delete ${path}.`,
  })
}
