/**
 * A connection pool backed by PGlite, an in-process PostgreSQL for development, tests and
 * single-instance services.
 *
 * PGlite has one connection, so transactions run one at a time in arrival order. It has no
 * timeouts, so the layer above enforces them. It also has no background processes, so this module
 * runs VACUUM and CHECKPOINT while the database is idle.
 *
 * Invariants, in addition to those of `core/db/connection.ts`:
 *   one-process-per-directory: Only one process at a time has the directory open, regardless of how the previous one
 *     exited.
 *   stuck-statement-terminates-the-worker: A statement that cannot be canceled is stopped by terminating the worker. An
 *     on-disk database is then reopened with all committed data.
 *   commits-survive-a-kill: Committed data also survives if the process is killed, even during recovery
 *     (`npm run test:extended -- stress kills`). It may not survive a power loss, because PGlite never calls fsync.
 */
import { mkdir, statfs } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import type { Connection, ConnectionPool } from '../connection.ts'
import { type BorrowedSession, devHooks } from '../../base/world/dev-hooks.ts'
import { nodeClock, nodeTimers } from '../../base/world/node.ts'
import { sleep } from '../../base/world/wait.ts'
import { FileLock } from './file-lock.ts'
import { LocalListener } from './local-listener.ts'
import { findOlderPglite, pgliteManifest } from './locate-package.ts'
import { checkout, PgConnection } from '../postgres/connection.ts'
import {
  SELECT_SESSION_SETTINGS,
  SessionCleaner,
  type SessionSetting,
} from '../postgres/session-cleaner.ts'
import { SessionRoutines } from '../session-routines.ts'
import { observeLoadedPg } from '../sql-clients/pg-driver.ts'
import {
  type Engine,
  hasWorkerFile,
  LocalEngine,
  openInCurrentThread,
  openInWorker,
} from './engine.ts'
import type { OpenPglite } from './open.ts'
import { PgliteStream } from './duplex-stream.ts'
import { Semaphore } from '../postgres/semaphore.ts'

/** Options for an embedded database. */
export interface PgliteOptions {
  /**
   * The database directory, which is created if it is missing.
   *
   * @defaultValue in memory, lost when the process exits
   */
  readonly directory?: string | undefined
  /**
   * 'own' uses a worker thread. 'main' blocks the event loop during each statement and is meant for
   * tests.
   *
   * @defaultValue 'own', or 'main' if Holdfast is bundled
   */
  readonly thread?: 'own' | 'main'
}

/** The maximum number of callers that may wait for the connection. */
const WAITERS_MAX = 1_000

/** How long `close` waits for the connection to be released. */
const CLOSE_MS_MAX = 5_000

/**
 * The number of written rows after which a vacuum is due. 30,000 dead rows made a poll 20 times
 * slower.
 */
const ROWS_PER_VACUUM = 3_000

/** The number of written rows after which a vacuum runs even if the database is busy. */
const UNVACUUMED_ROWS_MAX = 10 * ROWS_PER_VACUUM

/** How long the database must be idle before a vacuum starts. */
const VACUUM_IDLE_MS = 100

/**
 * Opens an embedded database.
 *
 * @throws HF_DB_IN_USE (effect none) if another process has it open, HF_DB_FULL if the disk is
 *   full, or HF_DB_UNREACHABLE if its files cannot be opened.
 */
export async function connectPglite(options: PgliteOptions = {}): Promise<ConnectionPool> {
  const { thread = hasWorkerFile() ? 'own' : 'main' } = options
  const directory = options.directory === undefined ? undefined : resolve(options.directory)
  let lock: FileLock | undefined
  try {
    lock = directory === undefined ? undefined : await lockDirectory(directory)
    // This reports a missing package. An error from the worker thread would lose its fix.
    pgliteManifest()
    const olderPackage = directory === undefined ? undefined : findOlderPglite(directory)
    const open = thread === 'own' ? openInWorker : openInCurrentThread
    return await PglitePool.start({
      directory,
      lock,
      open: () => open({ directory, olderPackage }),
      listener: new LocalListener(),
    })
  } catch (error) {
    lock?.release()
    throw await toOpenError(directory, error)
  }
}

/**
 * Creates the pool of an in-memory database that the caller has opened. Closing the pool closes it. It has no
 * notifications, because the caller may replace the session.
 */
export function connectOpenPglite(database: OpenPglite): Promise<ConnectionPool> {
  const open = async (): Promise<Engine> => new LocalEngine(database)
  return PglitePool.start({ directory: undefined, lock: undefined, open })
}

/** What is needed to open the database, and to reopen it after a failure. */
interface OpenOptions {
  readonly directory: string | undefined
  readonly lock: FileLock | undefined
  readonly open: () => Promise<Engine>
  readonly listener?: LocalListener
}

/** A running database and its connection. */
interface Instance {
  readonly engine: Engine
  readonly connection: PgConnection
}

class PglitePool implements ConnectionPool {
  readonly exclusive = true
  readonly listen?: LocalListener['add']
  readonly #options: OpenOptions
  readonly #semaphore: Semaphore
  #instance: Instance
  #recoveryError: HoldfastError | undefined
  #rowsWritten = 0
  #isBusy = false
  #isClosed = false
  #cancelVacuum = (): void => {}

  private constructor(options: OpenOptions, instance: Instance) {
    this.#options = options
    this.#instance = instance
    if (options.listener !== undefined) this.listen = options.listener.add.bind(options.listener)
    const name = 'the embedded database'
    this.#semaphore = new Semaphore({
      name,
      slotsMax: 1,
      waitersMax: WAITERS_MAX,
      timers: nodeTimers,
    })
  }

  static async start(options: OpenOptions): Promise<PglitePool> {
    const pool = new PglitePool(options, await startInstance(options))
    devHooks.onEmbeddedDatabase?.(options.directory, (waitMsMax) => pool.#lend(waitMsMax))
    return pool
  }

  async acquire(waitMsMax: number): Promise<Connection> {
    const startedMs = nodeClock.monotonicMs()
    await this.#acquireSlot(waitMsMax)
    if (!this.#instance.connection.isAlive) {
      void this.#recover()
      await this.#acquireSlot(waitMsMax - (nodeClock.monotonicMs() - startedMs))
    }
    const { connection } = this.#instance
    if (this.#options.listener !== undefined) await this.#options.listener.prepare(connection)
    if (connection.isAlive) return checkout(connection, () => this.#onRelease())
    this.#releaseSlot()
    throw (
      this.#recoveryError ??
      (await toOpenError(this.#options.directory, 'its worker thread has exited'))
    )
  }

  usage(): ReturnType<Semaphore['usage']> {
    return this.#semaphore.usage()
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#semaphore.close()
    this.#cancelVacuum()
    const startedMs = nodeClock.monotonicMs()
    while (this.#isBusy && nodeClock.monotonicMs() - startedMs < CLOSE_MS_MAX) {
      await sleep(nodeTimers, 5)
    }
    const { engine, connection } = this.#instance
    await (connection.isClean ? engine.close() : engine.kill())
    connection.destroy()
    this.#options.lock?.release()
  }

  async #lend(waitMsMax: number): Promise<BorrowedSession> {
    const acquired = await this.acquire(waitMsMax)
    const { engine, connection } = this.#instance
    return {
      exchange: (bytes) => engine.exchange(bytes),
      release: (options) => {
        this.#options.listener?.onSessionReset()
        if (options.broken) connection.destroy()
        acquired.release(options)
      },
    }
  }

  async #acquireSlot(waitMsMax: number): Promise<void> {
    await this.#semaphore.acquire(waitMsMax)
    this.#isBusy = true
  }

  #onRelease(): void {
    const { connection } = this.#instance
    this.#rowsWritten += connection.takeRowsWritten()
    if (!connection.isClean) void this.#recover()
    else if (this.#rowsWritten >= UNVACUUMED_ROWS_MAX) void this.#vacuum()
    else this.#releaseSlot()
  }

  #releaseSlot(): void {
    this.#isBusy = false
    this.#semaphore.release()
    if (this.#rowsWritten < ROWS_PER_VACUUM || this.#isClosed) return
    this.#cancelVacuum()
    this.#cancelVacuum = nodeTimers.after(VACUUM_IDLE_MS, () => void this.#vacuumIfIdle())
  }

  async #vacuumIfIdle(): Promise<void> {
    if (!this.#semaphore.hasFreeSlot || this.#isClosed) return
    await this.#acquireSlot(0)
    await this.#vacuum()
  }

  /**
   * Does the work of autovacuum and the checkpointer. Errors are ignored, because the next write
   * will encounter them too.
   */
  async #vacuum(): Promise<void> {
    this.#rowsWritten = 0
    try {
      await this.#instance.connection.script('vacuum (analyze)')
      await this.#instance.connection.script('checkpoint')
    } catch {
      this.#rowsWritten = ROWS_PER_VACUUM
    }
    this.#releaseSlot()
  }

  /** Restores the connection in the background and then hands it to the next waiter. */
  async #recover(): Promise<void> {
    const { directory } = this.#options
    try {
      if (directory === undefined) await this.#waitForStatement()
      const { connection } = this.#instance
      if (connection.isAlive && !connection.isRunning) await connection.script('rollback')
      if (!connection.isClean && directory !== undefined) await this.#reopen()
    } catch (error) {
      // The next `acquire` retries the recovery and reports this error if it still fails.
      this.#recoveryError = await toOpenError(directory, error)
    }
    this.#releaseSlot()
  }

  /** An in-memory database cannot be reopened, so wait for the running statement to finish. */
  async #waitForStatement(): Promise<void> {
    const { connection } = this.#instance
    while (connection.isAlive && connection.isRunning && !this.#isClosed)
      await sleep(nodeTimers, 20)
  }

  async #reopen(): Promise<void> {
    this.#instance.connection.destroy()
    await this.#instance.engine.kill()
    if (!this.#isClosed) this.#instance = await startInstance(this.#options)
  }
}

async function startInstance({ open, listener }: OpenOptions): Promise<Instance> {
  observeLoadedPg()
  const engine = await open()
  // Set every option explicitly, so that environment variables such as PGHOST and PGSSLMODE have no
  // effect.
  const config = {
    host: 'pglite',
    user: 'postgres',
    database: 'postgres',
    password: '',
    ssl: false,
  }
  const connection = await PgConnection.open(config, () => new PgliteStream(engine))
  const { rows } = await connection.query<SessionSetting>(SELECT_SESSION_SETTINGS.text)
  connection.cleaner = new SessionCleaner(rows, new SessionRoutines(), () =>
    listener?.onSessionReset(),
  )
  listener?.onSessionReset()
  return { engine, connection }
}

async function lockDirectory(directory: string): Promise<FileLock> {
  await mkdir(directory, { recursive: true })
  return FileLock.acquire(join(directory, 'lock'))
}

/** The minimum free disk space for recovery. The WAL alone needs several 1 MB files. */
const FREE_BYTES_MIN = 4 * 1024 * 1024

async function toOpenError(directory: string | undefined, error: unknown): Promise<HoldfastError> {
  if (isHoldfastError(error)) return error
  const reason = isError(error) ? error.message : String(error)
  const detail = `the embedded database in ${directory ?? 'memory'} cannot be opened: ${reason}`
  // PGlite reports no error code when the disk is full, so check the free space directly.
  const isFull = directory !== undefined && (await getFreeBytes(directory)) < FREE_BYTES_MIN
  if (isFull) return new HoldfastError('HF_DB_FULL', { detail, cause: error })
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail,
    fix: 'Check that the directory is writable and was created by this version of PGlite.',
    cause: error,
  })
}

async function getFreeBytes(directory: string): Promise<number> {
  try {
    const { bavail, bsize } = await statfs(directory)
    return bavail * bsize
  } catch {
    return Number.POSITIVE_INFINITY
  }
}
