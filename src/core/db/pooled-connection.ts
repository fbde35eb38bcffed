/**
 * A checked-out connection that enforces a deadline. It runs one round trip at a time.
 *
 * PostgreSQL cancels an overdue statement, but PGlite does not, and a network that drops packets
 * delivers no response at all. The caller therefore times out on the local clock. The connection
 * stays checked out until its running statement has finished and its transaction has been rolled
 * back.
 *
 * Invariants:
 *   run-settles-by-the-deadline: `run` settles no later than the deadline, regardless of what the database does.
 *   late-statements-are-never-sent: A statement that has not been sent by the deadline is never sent.
 *   connection-is-released-once: The connection is released exactly once. It is released as reusable only if no
 *     statement is running and no transaction is open.
 */
import type { Deadline } from '../base/time/deadline.ts'
import { withTimeout } from '../base/async/with-timeout.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Rows } from '../model/executor.ts'
import type { Timers } from '../base/world/world.ts'
import { type Connection, NO_ROWS, type Statement } from './connection.ts'
import { DEFAULT_SCHEMA, qualify } from './framework-schema.ts'
import { endWithError, traceStatements } from './statement-span.ts'

/**
 * How long a statement may run past the deadline before its connection is discarded. This is long
 * enough for the server to apply `statement_timeout`, and short enough for requests that are
 * waiting for a connection.
 */
export const OVERDUE_MS_MAX = 5_000

/** Wraps a connection from `acquire` until `release`. */
export class PooledConnection {
  /** The schema of Holdfast's tables. */
  readonly schema: string
  /** See `Connection.address`. */
  readonly address: string | undefined
  /** See `Connection.hasLoadedCitus`. */
  readonly hasLoadedCitus: boolean | undefined
  readonly #connection: Connection
  readonly #deadline: Deadline
  readonly #timers: Timers
  #running: Promise<unknown> | undefined
  /** The error callbacks of everything that has not settled. */
  readonly #pending = new Set<(error: unknown) => void>()
  #hasExpired = false
  #cancelTimer: (() => void) | undefined

  constructor(connection: Connection, deadline: Deadline, timers: Timers) {
    this.schema = connection.schema ?? DEFAULT_SCHEMA
    this.address = connection.address
    this.hasLoadedCitus = connection.hasLoadedCitus
    this.#connection = connection
    this.#deadline = deadline
    this.#timers = timers
  }

  /**
   * Calls `send`. The previous call must have settled.
   *
   * @throws HF_DB_TIMEOUT at the deadline
   */
  run<T>(send: (connection: Connection) => Promise<T>): Promise<T> {
    return this.untilDeadline(this.#start(send))
  }

  /** Runs statements like `Connection.runPipelined`, in one round trip if that is possible. */
  runAll<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    return new Promise((resolve, reject) => this.send<Row>(statements, [], resolve, reject))
  }

  /** Works like `runAll`, and calls exactly one of the callbacks, never synchronously. */
  send<Row>(
    written: readonly Statement[],
    results: Rows<Row>[],
    onResults: (all: readonly Rows<Row>[]) => void,
    onError: (error: unknown) => void,
  ): void {
    const { schema } = this
    const statements =
      schema === DEFAULT_SCHEMA ? written : written.map((each) => inSchema(each, schema))
    const work = this.#start((each) => runTogether(each, statements, results, this.#deadline))
    const span = traceStatements(statements, work)
    this.#watch(
      work,
      (all) => {
        span?.end()
        onResults(all)
      },
      (error) => {
        if (span !== undefined) endWithError(span, error)
        onError(error)
      },
    )
  }

  /** Settles like `promise`, or rejects with HF_DB_TIMEOUT at the deadline. All share one timer. */
  untilDeadline<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#hasExpired) reject(timeoutError())
      this.#watch(promise, resolve, reject)
    })
  }

  /**
   * Returns the connection to the pool. No statement may be running and no transaction may be open.
   */
  release(): void {
    this.#cancelTimer?.()
    this.#connection.release({ broken: false })
  }

  /**
   * Rolls back the open transaction and releases the connection. Resolves no later than the
   * deadline, and finishes any remaining cleanup in the background within twice `OVERDUE_MS_MAX`.
   * Returns false if the server has not confirmed the rollback.
   */
  async rollback({ discard }: { readonly discard: boolean }): Promise<boolean> {
    try {
      return await this.untilDeadline(this.#rollbackAndRelease(discard))
    } catch {
      return false
    } finally {
      this.#cancelTimer?.()
    }
  }

  #start<T>(send: (connection: Connection) => Promise<T>): Promise<T> {
    if (this.#hasExpired || this.#deadline.hasPassed()) return Promise.reject(timeoutError())
    return (this.#running = send(this.#connection))
  }

  #watch<T>(
    work: Promise<T>,
    onValue: (value: T) => void,
    onError: (error: unknown) => void,
  ): void {
    this.#pending.add(onError)
    work.then(
      (value) => this.#pending.delete(onError) && onValue(value),
      (error: unknown) => this.#pending.delete(onError) && onError(error),
    )
    this.#cancelTimer ??= this.#timers.after(this.#deadline.remainingMs(), () => this.#expire())
  }

  #expire(): void {
    this.#hasExpired = true
    const error = timeoutError()
    for (const onError of this.#pending) if (this.#pending.delete(onError)) onError(error)
  }

  async #rollbackAndRelease(discard: boolean): Promise<boolean> {
    try {
      await withTimeout(this.#timers, OVERDUE_MS_MAX, Promise.allSettled([this.#running]))
      await withTimeout(this.#timers, OVERDUE_MS_MAX, this.#connection.script('rollback'))
      this.#connection.release({ broken: discard })
      return true
    } catch {
      // The transaction may still be open, and only closing the connection guarantees a rollback.
      this.#connection.release({ broken: true })
      return false
    }
  }
}

function inSchema(statement: Statement, schema: string): Statement {
  if (statement.isApplication === true || statement.params === undefined) return statement
  return { ...statement, text: qualify(statement.text, schema) }
}

/** Runs statements like `Connection.runPipelined`, also on a connection that lacks that method. */
export function runTogether<Row>(
  connection: Connection,
  statements: readonly Statement[],
  results: Rows<Row>[] = [],
  deadline?: Deadline,
): Promise<readonly Rows<Row>[]> {
  return (
    connection.runPipelined?.(statements, results) ??
    runSequentially(connection, statements, results, deadline)
  )
}

async function runSequentially<Row>(
  connection: Connection,
  statements: readonly Statement[],
  results: Rows<Row>[],
  deadline: Deadline | undefined,
): Promise<readonly Rows<Row>[]> {
  for (const { text, params, rowMode, isApplication, isSetting = false } of statements) {
    if (deadline?.hasPassed() === true) throw timeoutError()
    if (isSetting) results.push(NO_ROWS)
    else if (params === undefined) results.push(await connection.script(text).then(() => NO_ROWS))
    else results.push(await connection.query<Row>(text, params, rowMode, isApplication))
  }
  return results
}

/** Creates the error for a statement that did not finish by the deadline. */
export function timeoutError(): HoldfastError {
  return new HoldfastError('HF_DB_TIMEOUT', {
    detail: 'the deadline expired before the transaction had finished, so it is rolled back',
  })
}
