/**
 * A file that one process at a time holds, and that is free as soon as its holder is gone.
 *
 * Intuition: only the kernel knows who lives, in whatever container and however it ended. It keeps locks on
 * files, which Node does not offer, but its SQLite does: who is inside an exclusive transaction of an empty
 * database has the lock. The file beside it tells the others by whom they were refused.
 *
 * Invariants:
 *   K1. On one machine one process holds the lock, also where containers share a directory and a host name. Whoever
 *       copies the directory does so from another process: the kernel gives up a lock when its process closes the
 *       file, however it had opened it.
 *   K2. What a dead owner has left is taken over; unless it was of another host, whose locks a shared disk may
 *       not show here.
 *
 * Rejected: to judge by process ids whether the owner lives. Those of another container mean nothing here, and
 * an owner that lived there was taken for dead.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import type { DatabaseSync } from 'node:sqlite'
import { HoldfastError } from '../../errors/index.ts'

/** Who holds the lock. */
interface Owner {
  readonly pid: number
  readonly host: string
}

/** Of this process. One that is no longer referred to would be closed, and its lock given up. */
const held = new Set<DatabaseSync>()

/** A lock that this process holds. */
export class FileLock {
  readonly #path: string
  readonly #grip: DatabaseSync

  private constructor(path: string, grip: DatabaseSync) {
    this.#path = path
    this.#grip = grip
  }

  /** Takes the lock. @throws HF_DB_IN_USE (effect none) naming the process that holds it */
  static take(path: string): FileLock {
    // Loaded only here: before 24.15, Node warns whoever loads it that it is experimental.
    const sqlite = process.getBuiltinModule('node:sqlite')
    const grip = new sqlite.DatabaseSync(`${path}.held`)
    try {
      // Nothing is ever written, so its journal need not be a file.
      grip.exec('pragma journal_mode = memory; begin exclusive')
      const { host } = ownerOf(path) ?? me()
      if (host !== hostname()) throw inUse(path)
      writeOwner(path)
    } catch (error) {
      grip.close()
      throw isBusy(error) ? inUse(path) : error
    }
    held.add(grip)
    return new FileLock(path, grip)
  }

  release(): void {
    if (!held.delete(this.#grip)) return
    rmSync(this.#path, { force: true })
    // The other file stays: who waits for a file that was deleted may get it together with who makes it anew.
    this.#grip.close()
  }
}

/** Content and name appear together. */
function writeOwner(path: string): void {
  writeFileSync(`${path}.new`, JSON.stringify(me()))
  renameSync(`${path}.new`, path)
}

function me(): Owner {
  return { pid: process.pid, host: hostname() }
}

/** The owner; `undefined` if there is no file. What cannot be read has an owner that nobody knows. */
function ownerOf(path: string): Owner | undefined {
  try {
    const owner: Partial<Owner> = JSON.parse(readFileSync(path, 'utf8'))
    return { ...NOBODY, ...owner }
  } catch (error) {
    if (error instanceof SyntaxError) return NOBODY
    if (error instanceof Error && Reflect.get(error, 'code') === 'ENOENT') return undefined
    throw error
  }
}

const NOBODY: Owner = { pid: 0, host: '' }

/** SQLITE_BUSY: somebody else has the lock. */
function isBusy(error: unknown): boolean {
  return error instanceof Error && Reflect.get(error, 'errcode') === 5
}

function inUse(path: string): HoldfastError {
  const owner = ownerOf(path)
  if (owner === undefined || owner.host === hostname()) {
    const who = owner === undefined ? 'another process' : `process ${owner.pid}`
    return new HoldfastError('HF_DB_IN_USE', { detail: `${who} holds ${path}` })
  }
  return new HoldfastError('HF_DB_IN_USE', {
    detail: `${path} is held by process ${owner.pid} on host '${owner.host}', out of sight from here`,
    fix: `Stop it; if it is certainly gone, delete ${path}.`,
  })
}
