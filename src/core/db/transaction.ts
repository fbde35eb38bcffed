/**
 * Runs one attempt of a transaction: BEGIN, the caller's statements, and then COMMIT or ROLLBACK.
 *
 * Invariants:
 *   statements-run-only-during-work: The executor passed to `work` runs nothing before BEGIN or after `work` has
 *     finished. BEGIN is sent in the same round trip as the first statement, so without a statement there is no
 *     transaction.
 *   aborted-transaction-sends-no-commit: COMMIT is not sent for a transaction that PostgreSQL has aborted, because the
 *     server would roll back without reporting an error.
 *   failed-commit-may-be-unknown: A failure before COMMIT is sent has no effect. A failed COMMIT has no effect if the
 *     server reported the error and stayed up. Otherwise the effect is unknown: a server that panics reports an error
 *     and exits, but may replay the commit from its WAL during recovery.
 *   client-side-failure-prevents-commit: COMMIT is not sent if a statement failed before it reached the server. The
 *     server is unaware of that failure and would commit the other statements.
 *   callbacks-cannot-fail-a-commit: A confirmed commit is reported as committed, whatever its callbacks do.
 *   deferred-failure-fails-the-transaction: If a deferred statement fails, the transaction fails with that error,
 *     whatever `work` catches, throws or returns.
 */
import type { Deadline } from '../base/time/deadline.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { HandlerExecutor, RowMode, Rows } from '../model/executor.ts'
import { fenceStatement } from './bucket-fence.ts'
import { NO_ROWS, type Statement } from './connection.ts'
import type { FinalStatement, Transaction, TransactionOptions } from './database.ts'
import { captureOrigin, copyStatement } from './deferred-statement.ts'
import { DEFAULT_SCHEMA } from './framework-schema.ts'
import { OVERDUE_MS_MAX, type PooledConnection, timeoutError } from './pooled-connection.ts'
import { databaseError, isServerError } from './sqlstate.ts'
import { type Entry, StatementQueue } from './statement-queue.ts'
import { sanitizeSql } from './statement-span.ts'
import { findRemoteWriteCheck } from './remote-writes.ts'
import { insideTransaction } from './transaction-context.ts'
import { devHooks } from '../base/world/dev-hooks.ts'

/**
 * Describes the outcome of an attempt. `isRetryable` means that it had no effect and the cause may
 * be transient.
 */
export type AttemptResult<T> =
  | { readonly outcome: 'committed'; readonly value: T }
  | { readonly outcome: 'failed'; readonly error: unknown; readonly isRetryable: boolean }

/** Runs `work` in one transaction and then releases the connection. */
export async function attemptTransaction<T>(
  pooled: PooledConnection,
  deadline: Deadline,
  options: TransactionOptions,
  work: (tx: Transaction) => Promise<T>,
): Promise<AttemptResult<T>> {
  const initialMs = roundTimeout(deadline.remainingMs())
  const queue = new StatementQueue(pooled, (hasBegun) =>
    hasBegun ? shortenTimeout(deadline, initialMs) : buildBegin(deadline, options),
  )
  const tx = new OpenTransaction(queue, pooled.schema)
  let value: T
  try {
    value = await pooled.untilDeadline(insideTransaction(() => work(tx), pooled.address))
    if (tx.checks.length > 0) await pooled.untilDeadline(Promise.all(tx.checks))
    const check = findRemoteWriteCheck(pooled, tx.hasRunApplication)
    if (check !== undefined) tx.beforeCommit(check)
    tx.end()
    await tx.commit(deadline)
  } catch (thrown) {
    tx.end()
    await queue.whenIdle()
    const error = queue.deferredFailure ?? thrown
    const failure = queue.fatalError ?? queue.failure ?? error
    if (!queue.hasBegun) {
      pooled.release()
      return { outcome: 'failed', error, isRetryable: false }
    }
    // A server that rejects writes has been demoted to a standby, so the connection must not be
    // reused.
    const isRolledBack = await pooled.rollback({
      discard: isHoldfastError(failure, 'HF_DB_READ_ONLY') && options.readOnly !== true,
    })
    if (tx.isCommitSent && queue.clientError === undefined && !isRolledBack) {
      return { outcome: 'failed', error: commitUnknownError(error), isRetryable: false }
    }
    // `work` may have replaced the fence's error, which the router must see.
    if (isHoldfastError(failure, 'HF_DB_WRONG_SHARD'))
      return { outcome: 'failed', error: failure, isRetryable: false }
    return { outcome: 'failed', error, isRetryable: isHoldfastError(failure, 'HF_DB_CONFLICT') }
  }
  for (const callback of [() => pooled.release(), ...tx.commitCallbacks]) {
    try {
      callback()
    } catch {
      // Callbacks only report and wake. A caller that saw this error would repeat the work
      // (callbacks-cannot-fail-a-commit).
    }
  }
  return { outcome: 'committed', value }
}

/**
 * Runs statements in one pipelined transaction, which takes one round trip instead of three. The
 * server enforces the connection's `statement_timeout`, and `PooledConnection` enforces the
 * deadline. Without pipelining, each statement is a separate transaction, unless `isExplicit` adds BEGIN and COMMIT.
 */
export async function attemptStatements<Row>(
  pooled: PooledConnection,
  deadline: Deadline,
  written: readonly Statement[],
  isExplicit = false,
): Promise<AttemptResult<readonly Rows<Row>[]>> {
  const abandonedAfterMs = roundTimeout(deadline.remainingMs()) + OVERDUE_MS_MAX
  const statements = written.map((each, at) => (at === 0 ? { ...each, abandonedAfterMs } : each))
  try {
    for (const statement of statements) assertNotTransactionControl(statement)
    const value = isExplicit
      ? (await pooled.runAll<Row>([{ text: 'begin' }, ...statements, { text: 'commit' }])).slice(
          1,
          -1,
        )
      : await pooled.runAll<Row>(statements)
    pooled.release()
    return { outcome: 'committed', value }
  } catch (cause) {
    const isReadOnly = isHoldfastError(databaseError(cause), 'HF_DB_READ_ONLY')
    const isRolledBack = await pooled.rollback({ discard: isReadOnly })
    const error = autocommitError(cause, { isCertain: isRolledBack && isServerError(cause) })
    return {
      outcome: 'failed',
      error,
      isRetryable: isRolledBack && isHoldfastError(error, 'HF_DB_CONFLICT'),
    }
  }
}

/**
 * Builds the error for an autocommitted statement. Its effect is unknown unless the statement
 * definitely failed.
 */
function autocommitError(
  cause: unknown,
  { isCertain }: { readonly isCertain: boolean },
): HoldfastError {
  const error = databaseError(cause)
  const isRejectedLocally = isHoldfastError(cause) && cause.code !== 'HF_DB_TIMEOUT'
  if (isCertain || isRejectedLocally) return error
  return new HoldfastError(error.code, {
    detail: isHoldfastError(cause)
      ? 'the deadline expired before the database responded; the statement may have been committed'
      : error.detail,
    data: error.data,
    effect: 'unknown',
    cause,
  })
}

/** The default lock timeout. A row lock is normally held only for one short transaction. */
export const LOCK_MS_DEFAULT = 5_000

/** Returns the statement that limits each later lock wait of its transaction or round trip. */
export function setLockTimeout(ms: number): Statement {
  const text = `select set_config('lock_timeout', $1, true)`
  return { text, params: [String(ms)], isPlannedOnce: true, isSetting: true }
}

/** The server terminates an abandoned transaction this long after the local deadline. */
export const IDLE_MARGIN_MS = 1_000

/** A timeout and its margin must fit into the server's 32-bit integer. */
const SERVER_TIMEOUT_MS_MAX = 2_100_000_000

/**
 * Rounds up to two significant digits, which adds less than 10%. SET takes no parameters, so it can be
 * prepared only if its text repeats. The caller's own timer stays exact.
 */
function roundTimeout(exactMs: number): number {
  const ms = Math.min(Math.max(exactMs, 1), SERVER_TIMEOUT_MS_MAX)
  const step = 10 ** Math.max(0, Math.floor(Math.log10(ms)) - 1)
  return Math.ceil(ms / step) * step
}

/** Builds the statements that begin a transaction. They travel with its first statement. */
function buildBegin(
  deadline: Deadline,
  {
    lockTimeoutMs = LOCK_MS_DEFAULT,
    readOnly = false,
    isolation = 'read committed',
    bucket,
    hasOneSnapshot = readOnly && bucket !== undefined,
  }: TransactionOptions,
): readonly Statement[] {
  const remainingMs = roundTimeout(deadline.remainingMs())
  const lockMs = Math.min(roundTimeout(lockTimeoutMs), remainingMs)
  const isDebugging = devHooks.isDebugging?.() === true
  const idleMs = isDebugging ? 0 : remainingMs + IDLE_MARGIN_MS
  const abandonedAfterMs = isDebugging ? undefined : remainingMs + OVERDUE_MS_MAX
  const level = hasOneSnapshot && isolation === 'read committed' ? 'repeatable read' : isolation
  const text = [
    `begin isolation level ${level}${readOnly ? ' read only' : ''}`,
    `set local statement_timeout = ${remainingMs}`,
    `set local lock_timeout = ${lockMs}`,
    `set local idle_in_transaction_session_timeout = ${idleMs}`,
  ].join('; ')
  const fence = bucket === undefined ? [] : [fenceStatement(bucket)]
  return [{ text, isBegin: true, abandonedAfterMs }, ...fence]
}

/** Every late round trip sets the timeout again, because a rollback to a savepoint restores the old one. */
function shortenTimeout(deadline: Deadline, initialMs: number): readonly Statement[] {
  const remainingMs = roundTimeout(deadline.remainingMs())
  if (initialMs - remainingMs <= IDLE_MARGIN_MS) return []
  return [{ text: `set local statement_timeout = ${remainingMs}`, params: [], isSetting: true }]
}

/** Matches statements that begin or end a transaction. `rollback to` a savepoint is allowed. */
const TRANSACTION_CONTROL =
  /^[\s;]*(begin|start\s+transaction|commit|end|abort|rollback(?!\s+(work\s+|transaction\s+)?to\b)|prepare\s+transaction)\b/i

const ROLLBACK_TO = /^[\s;]*rollback (?:work |transaction )?to\b[^;]*[\s;]*$/i

/** Recognizes the only statement that can continue an aborted transaction, also with comments. */
export function isRollbackToSavepoint(text: string): boolean {
  return /rollback/i.test(text) && ROLLBACK_TO.test(sanitizeSql(text, Infinity))
}

const COMMIT: Statement = { text: 'commit', params: [], isPlannedOnce: true }

/**
 * Matches statements that may change the current role. A false match only costs two cheap
 * statements.
 */
const MENTIONS_ROLE = /\b(?:role|set_config)\b/i

/**
 * Wraps Holdfast's own statements so that they run under the connection's original role. A handler
 * may have used `SET LOCAL ROLE`, for row-level security, to switch to a role without access to the
 * `hf` schema. The handler's role is restored afterward, so that deferred triggers run under it at
 * commit.
 */
function withConnectionRole(statements: readonly FinalStatement[]): readonly FinalStatement[] {
  if (statements.length === 0) return statements
  const save = `select set_config('holdfast.role', current_setting('role'), true), set_config('role', null, true)`
  const restore = `select set_config('role', current_setting('holdfast.role'), true)`
  return [{ text: save, params: [] }, ...statements, { text: restore, params: [] }]
}

/** Bounds what a loop of `frameworkDefer` keeps in memory. */
const DEFERRED_BATCH_MAX = 32

class OpenTransaction implements Transaction {
  readonly '~schema' = DEFAULT_SCHEMA
  readonly schema: string
  readonly application: HandlerExecutor
  readonly commitCallbacks: (() => void)[] = []
  readonly checks: Promise<unknown>[] = []
  client: Transaction['client']
  isCommitSent = false
  hasRunApplication = false
  readonly #queue: StatementQueue
  readonly #beforeCommit: FinalStatement[] = []
  #isOpen = true
  #isRestarting = false
  #isHandlerOver = false
  #savepoints = 0
  #mayHaveSetRole = false

  constructor(queue: StatementQueue, schema: string) {
    this.#queue = queue
    this.schema = schema
    this.application = {
      '~schema': schema,
      query: (text, params, rowMode) =>
        this.#query({ text, params: params ?? [], rowMode, isApplication: true }),
      defer: (text, params = []) => {
        this.#noteRole(text, params)
        this.deferAll([{ text, params, isApplication: true }])
      },
    }
  }

  end(): void {
    this.#isOpen = false
  }

  query<Row>(text: string, params?: readonly unknown[], rowMode?: RowMode): Promise<Rows<Row>> {
    return this.#query({ text, params: params ?? [], rowMode })
  }

  #query<Row>(statement: Statement): Promise<Rows<Row>> {
    devHooks.onQuery?.(statement)
    const { promise, resolve, reject } = Promise.withResolvers<Rows<Row>>()
    const wasOpen = this.#isOpen
    const fail = (reason: unknown): void => {
      // `commit` reports a failed statement that was not awaited, so it must not also cause an
      // unhandled rejection.
      if (wasOpen) promise.catch(() => undefined)
      reject(reason)
    }
    try {
      this.#assertUsable(statement)
      this.#noteRole(statement.text, statement.params)
      // The caller wrote the statement and specifies its row type.
      this.#queue.request([statement], {
        resolve: (all) => resolve(all[0] as Rows<Row>),
        reject: fail,
      })
    } catch (error) {
      fail(error)
    }
    return promise
  }

  queryAll(statements: readonly Statement[]): Promise<readonly Rows<unknown>[]> {
    return new Promise((resolve, reject) => {
      for (const statement of statements) this.#assertUsable(statement)
      for (const statement of statements) devHooks.onQuery?.(statement)
      this.#queue.request(statements, { resolve, reject })
    })
  }

  async script(text: string): Promise<void> {
    await this.queryAll([{ text }])
  }

  deferAll(statements: readonly Statement[]): void {
    for (const statement of statements) this.#assertUsable(statement)
    this.#queue.add(statements.map(copyStatement), captureOrigin(statements))
  }

  async sendDeferred(): Promise<void> {
    await this.#queue.whenIdle()
    if (this.#queue.length > 0) await this.#queue.send([])
    if (this.#queue.fatalError !== undefined) throw this.#queue.fatalError
  }

  addCheck(check: Promise<unknown>): void {
    check.catch(() => undefined)
    this.checks.push(check)
  }

  beforeCommit(statement: FinalStatement): void {
    this.#assertUsable(statement)
    this.#beforeCommit.push(statement)
  }

  afterCommit(callback: () => void): void {
    this.commitCallbacks.push(callback)
  }

  async frameworkQuery<Row>(text: string, params: readonly unknown[] = []): Promise<Rows<Row>> {
    const [rows = NO_ROWS] = await this.frameworkQueryAll<Row>([{ text, params }])
    return rows
  }

  async frameworkQueryAll<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    const results = this.#mayHaveSetRole
      ? (await this.queryAll(withConnectionRole(statements))).slice(1, -1)
      : await this.queryAll(statements)
    // The caller wrote the statements and specifies their row type.
    return results as readonly Rows<Row>[]
  }

  async frameworkDefer(statement: Statement): Promise<void> {
    this.deferAll(this.#mayHaveSetRole ? withConnectionRole([statement]) : [statement])
    // A client's own savepoints are invisible here, so a later round trip could be inside one that is rolled back.
    if (this.client !== undefined || this.#queue.length >= DEFERRED_BATCH_MAX)
      await this.sendDeferred()
  }

  async savepoint<T>(
    work: () => Promise<{ readonly keep: boolean; readonly value: T }>,
  ): Promise<T> {
    const queue = this.#queue
    this.#savepoints += 1
    const name = `hf_${this.#savepoints}`
    const { failure, clientError } = queue
    const counts = [this.#beforeCommit.length, this.commitCallbacks.length] as const
    const savepoint = queue.add([command(`savepoint ${name}`)])
    const rollback = async (): Promise<void> => {
      ;[this.#beforeCommit.length, this.commitCallbacks.length] = counts
      await queue.whenIdle()
      if (queue.discardFrom(savepoint)) return
      await this.queryAll([
        command(`rollback to savepoint ${name}`),
        command(`release savepoint ${name}`),
      ])
      queue.failure = failure
      queue.clientError = clientError
    }
    try {
      const { keep, value } = await work()
      await (keep ? this.#release(savepoint, name) : rollback())
      return value
    } catch (error) {
      // If the rollback also fails, the error stays recorded and COMMIT is not sent.
      await rollback().catch(() => undefined)
      throw error
    }
  }

  async restart(): Promise<void> {
    await Promise.all(this.checks)
    if (!this.#isOpen) throw endedError()
    this.#isHandlerOver = true
    this.#isRestarting = true
    await this.#queue.rollBack()
    this.#beforeCommit.length = 0
    this.commitCallbacks.length = 0
    this.#isRestarting = false
  }

  /** @throws the error of a failed statement that `work` ignored, or HF_DB_COMMIT_UNKNOWN */
  async commit(deadline: Deadline): Promise<void> {
    const queue = this.#queue
    // A statement that `work` did not await is part of the transaction and may have failed.
    await queue.whenIdle()
    if (queue.failure !== undefined)
      await this.#assertNotAborted(queue.clientError ?? queue.failure)
    if (deadline.hasPassed()) throw timeoutError()
    // COMMIT releases all savepoints anyway.
    queue.discardTrailingCommands()
    if (!queue.hasBegun && queue.length === 0 && this.#beforeCommit.length === 0) return
    const last = this.#mayHaveSetRole ? withConnectionRole(this.#beforeCommit) : this.#beforeCommit
    this.isCommitSent = true
    try {
      const results = await queue.send([...last, COMMIT])
      for (const [index, each] of last.entries()) each.onRows?.(results[index]?.rows ?? [])
    } catch (error) {
      throw queue.clientError === undefined ? error : commitUnknownError(error)
    }
  }

  async #release(savepoint: Entry, name: string): Promise<void> {
    const queue = this.#queue
    await queue.whenIdle()
    if (queue.endsWith(savepoint)) return void queue.discardFrom(savepoint)
    const release = [command(`release savepoint ${name}`)]
    if (queue.failure === undefined) return void queue.add(release)
    try {
      await this.queryAll(release)
    } catch {
      // Report the original error. The release failed only because `work` ignored that error.
      throw queue.failure
    }
  }

  /**
   * Throws `failure` if the transaction is still aborted. It asks the server, because the handler
   * may have recovered by rolling back to its own savepoint.
   */
  async #assertNotAborted(failure: HoldfastError): Promise<void> {
    const queue = this.#queue
    try {
      if (failure === queue.clientError) throw failure
      await queue.send([command('select 1')])
      queue.failure = undefined
    } catch {
      throw new HoldfastError(failure.code, {
        detail: `${failure.detail}; the error was ignored, but the transaction could not be committed`,
        data: failure.data,
        cause: failure,
      })
    }
  }

  #noteRole(text: string, params: readonly unknown[] | undefined): void {
    this.#mayHaveSetRole ||= MENTIONS_ROLE.test(text) || params?.includes('role') === true
  }

  #assertUsable(statement: Statement): void {
    const { isApplication = false } = statement
    if (!this.#isOpen || this.#isRestarting || (isApplication && this.#isHandlerOver))
      throw endedError()
    assertNotTransactionControl(statement)
    this.hasRunApplication ||= isApplication
  }
}

function command(text: string): Statement {
  return { text, params: [] }
}

/** Spares most statements the costly `sanitizeSql`. Many of Holdfast's own begin with a comment. */
const ORDINARY_STATEMENT = /^\s*(?:--[^\n\r]*[\n\r]\s*)*(?:select|insert|update|delete|with|set)\b/i

function assertNotTransactionControl({ text: written, params }: Statement): void {
  if (ORDINARY_STATEMENT.test(written)) return
  // Comments can precede and separate the keywords. Only migrations are scripts, and they have their own check.
  const text = params === undefined ? written : sanitizeSql(written, Infinity)
  if (!TRANSACTION_CONTROL.test(text)) return
  throw outsideTransactionError(
    `'${text.trim().slice(0, 20)}' is not allowed because Holdfast begins and ends the transaction`,
  )
}

function endedError(): HoldfastError {
  return outsideTransactionError('the transaction has ended and cannot run more statements')
}

function outsideTransactionError(detail: string): HoldfastError {
  return new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', { detail })
}

function commitUnknownError(cause: unknown): HoldfastError {
  return new HoldfastError('HF_DB_COMMIT_UNKNOWN', {
    detail: 'COMMIT was sent, but the server did not confirm the result',
    cause,
  })
}
