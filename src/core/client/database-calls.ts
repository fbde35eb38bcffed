/**
 * Runs the calls of a client on one of Holdfast's own pools.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { nodeClock } from '../base/world/node.ts'
import type { Database } from '../db/database.ts'
import type { Executor } from '../db/connection.ts'
import { frameworkExecutor } from '../db/framework-schema.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { LOCK_MS_DEFAULT, setLockTimeout } from '../db/transaction.ts'
import type { Rows } from '../model/executor.ts'
import { CallQueue } from './call-queue.ts'

const TRANSACTION = { timeoutMs: 30_000 }

/** How long a call waits for a lock before it makes way for the other calls. */
const FIRST_LOCK_WAIT_MS = 100

/** The calls of one client on one database. They use at most one connection more than `concurrency`. */
export class DatabaseCalls {
  /** Commits each statement by itself. */
  readonly autocommit: Executor
  /** For reads that lock no row. Each takes one round trip, and is planned once, with indexes. */
  readonly byIndex: Executor
  readonly #database: Database
  readonly #calls: CallQueue
  /** Calls that have met a lock continue here, so a forgotten transaction delays only those. */
  readonly #lockedCalls = new CallQueue(1, nodeClock)

  constructor(database: Database, concurrency: number) {
    this.#database = database
    this.#calls = new CallQueue(concurrency, nodeClock)
    const query = async <Row>(
      text: string,
      params: readonly unknown[] = [],
    ): Promise<Rows<Row>> => {
      const statement = { text, params, isPlannedOnce: true }
      const [, rows] = await this.#run((ms) =>
        database.queryAll([setLockTimeout(ms), statement], TRANSACTION),
      )
      // The caller wrote the statement and specifies its row type.
      return rows as Rows<Row>
    }
    this.autocommit = { '~schema': 'hf', query }
    this.byIndex = {
      '~schema': 'hf',
      query: (text, params = []) =>
        this.#calls.run(() => queryByIndex(database, { text, params, isPlannedOnce: true })),
    }
  }

  /** Runs `work` in a transaction, and commits. */
  transact<T>(work: (executor: Executor) => Promise<T>): Promise<T> {
    return this.#run((lockTimeoutMs) =>
      this.#database.transaction({ ...TRANSACTION, lockTimeoutMs }, (tx) =>
        work(frameworkExecutor(tx)),
      ),
    )
  }

  #run<T>(call: (lockTimeoutMs: number) => Promise<T>): Promise<T> {
    return this.#calls
      .run(() => call(FIRST_LOCK_WAIT_MS))
      .catch((error: unknown) => {
        if (!isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT')) throw error
        return this.#lockedCalls.run(() => call(LOCK_MS_DEFAULT))
      })
  }
}
