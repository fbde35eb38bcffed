/**
 * Runs one attempt of a transaction: BEGIN, the caller's statements, and then COMMIT or ROLLBACK.
 *
 * Invariants:
 *   A1. The executor passed to `work` runs nothing before BEGIN or after `work` has finished. BEGIN
 *       is sent in the same round trip as the first statement, so without a statement there is no
 *       transaction.
 *   A2. COMMIT is not sent for a transaction that PostgreSQL has aborted, because the server would
 *       roll back without reporting an error.
 *   A3. A failure before COMMIT is sent has no effect. A failed COMMIT has no effect if the server
 *       reported the error and stayed up. Otherwise the effect is unknown: a server that panics
 *       reports an error and exits, but may replay the commit from its WAL during recovery.
 *   A4. COMMIT is not sent if a statement failed before it reached the server. The server is
 *       unaware of that failure and would commit the other statements.
 *   A5. A confirmed commit is reported as committed, whatever its callbacks do.
 */
import type { Deadline } from '../base/time/index.ts'
import { HoldfastError, isHoldfastError } from '../base/errors/index.ts'
import type { Rows, RowMode, SqlExecutor } from '../model/index.ts'
import { fenceStatement } from './bucket-fence.ts'
import type { Statement } from './connection.ts'
import type { Transaction, TransactionOptions } from './database.ts'
import { DEFAULT_SCHEMA } from './framework-schema.ts'
import { type PooledConnection, timeoutError, waitUntilSettled } from './pooled-connection.ts'
import { databaseError, isServerError } from './sqlstate.ts'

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
  const tx = new OpenTransaction(pooled, () => buildBeginScript(deadline, options, pooled.schema))
  let value: T
  try {
    value = await pooled.untilDeadline(work(tx))
    tx.end()
    await tx.commit(deadline)
  } catch (error) {
    tx.end()
    const failure = tx.failure ?? error
    if (!tx.hasBegun) {
      pooled.release()
      return { outcome: 'failed', error, isRetryable: false }
    }
    // A server that rejects writes has been demoted to a standby, so the connection must not be
    // reused.
    const isRolledBack = await pooled.rollback({
      discard: hasCode(failure, 'HF_DB_READ_ONLY') && options.readOnly !== true,
    })
    if (tx.isCommitRejected && !isRolledBack) {
      return { outcome: 'failed', error: commitUnknownError(error), isRetryable: false }
    }
    // `work` may have replaced the fence's error, which the router must see.
    if (hasCode(failure, 'HF_DB_WRONG_SHARD'))
      return { outcome: 'failed', error: failure, isRetryable: false }
    return { outcome: 'failed', error, isRetryable: hasCode(failure, 'HF_DB_CONFLICT') }
  }
  for (const callback of [() => pooled.release(), ...tx.commitCallbacks]) {
    try {
      callback()
    } catch {
      // Callbacks only report and wake. A caller that saw this error would repeat the work (A5).
    }
  }
  return { outcome: 'committed', value }
}

/**
 * Runs statements in one pipelined transaction, which takes one round trip instead of three. The
 * server enforces the connection's `statement_timeout`, and `PooledConnection` enforces the
 * deadline. Without pipelining, each statement is a separate transaction.
 */
export async function attemptStatements<Row>(
  pooled: PooledConnection,
  statements: readonly Statement[],
): Promise<AttemptResult<readonly Rows<Row>[]>> {
  try {
    for (const { text } of statements) assertNotTransactionControl(text)
    const value = await pooled.runAll<Row>(statements)
    pooled.release()
    return { outcome: 'committed', value }
  } catch (cause) {
    const isReadOnly = hasCode(databaseError(cause), 'HF_DB_READ_ONLY')
    const isRolledBack = await pooled.rollback({ discard: isReadOnly })
    const error = autocommitError(cause, { isCertain: isRolledBack && isServerError(cause) })
    return {
      outcome: 'failed',
      error,
      isRetryable: isRolledBack && hasCode(error, 'HF_DB_CONFLICT'),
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
const LOCK_MS_DEFAULT = 5_000

/** The server terminates an abandoned transaction this long after the local deadline. */
const IDLE_MARGIN_MS = 1_000

/** Builds one script for BEGIN and the timeouts, so that setting them needs no extra round trip. */
function buildBeginScript(
  deadline: Deadline,
  {
    lockTimeoutMs = LOCK_MS_DEFAULT,
    readOnly = false,
    isolation = 'read committed',
    bucket,
    hasOneSnapshot = readOnly && bucket !== undefined,
  }: TransactionOptions,
  schema: string,
): string {
  const remainingMs = Math.min(
    Math.max(Math.ceil(deadline.remainingMs()), 1),
    2 ** 31 - 1 - IDLE_MARGIN_MS,
  )
  const lockMs = Math.max(Math.ceil(Math.min(lockTimeoutMs, remainingMs)), 1)
  const level = hasOneSnapshot && isolation === 'read committed' ? 'repeatable read' : isolation
  return [
    `begin isolation level ${level}${readOnly ? ' read only' : ''}`,
    `set local statement_timeout = ${remainingMs}`,
    `set local lock_timeout = ${lockMs}`,
    `set local idle_in_transaction_session_timeout = ${remainingMs + IDLE_MARGIN_MS}`,
    ...(bucket === undefined ? [] : [fenceStatement(schema, bucket)]),
  ].join('; ')
}

/** Matches statements that begin or end a transaction. `rollback to` a savepoint is allowed. */
const TRANSACTION_CONTROL =
  /^\s*(begin|start\s+transaction|commit|end|abort|rollback(?!\s+(work\s+|transaction\s+)?to\b)|prepare\s+transaction)\b/i

const COMMIT: Statement = { text: 'commit', params: [] }

/**
 * Matches statements that may change the current role. A false match only costs two cheap
 * statements.
 */
const MENTIONS_ROLE = /\brole\b/i

/**
 * Wraps Holdfast's own statements so that they run under the connection's original role. A handler
 * may have used `SET LOCAL ROLE`, for row-level security, to switch to a role without access to the
 * `hf` schema. The handler's role is restored afterward, so that deferred triggers run under it at
 * commit.
 */
function withConnectionRole(statements: readonly Statement[]): readonly Statement[] {
  if (statements.length === 0) return statements
  const save = `select set_config('holdfast.role', current_setting('role'), true), set_config('role', null, true)`
  const restore = `select set_config('role', current_setting('holdfast.role'), true)`
  return [{ text: save, params: [] }, ...statements, { text: restore, params: [] }]
}

const NO_ROWS = { rows: [], rowCount: 0 }

class OpenTransaction implements Transaction {
  readonly '~schema' = DEFAULT_SCHEMA
  readonly schema: string
  readonly application: SqlExecutor
  readonly commitCallbacks: (() => void)[] = []
  readonly #pooled: PooledConnection
  readonly #buildBeginScript: () => string
  readonly #beforeCommit: Statement[] = []
  /** Savepoint commands to send before the next statement, in the same round trip. */
  #pendingCommands: string[] = []
  #hasBegun = false
  #isOpen = true
  #isCommitRejected = false
  #savepoints = 0
  #mayHaveSetRole = false
  #failure: HoldfastError | undefined
  /**
   * The first error that did not come from the server. Only a rollback in `savepoint` clears it
   * (A4).
   */
  #clientError: HoldfastError | undefined

  constructor(pooled: PooledConnection, begin: () => string) {
    this.#pooled = pooled
    this.#buildBeginScript = begin
    this.schema = pooled.schema
    this.application = {
      '~schema': pooled.schema,
      query: (text, params, rowMode) =>
        this.#start({ text, params: params ?? [], rowMode, isApplication: true }),
    }
  }

  /** True once a statement has been sent. */
  get hasBegun(): boolean {
    return this.#hasBegun
  }

  /** True if the server responded to COMMIT with an error. */
  get isCommitRejected(): boolean {
    return this.#isCommitRejected
  }

  /** The statement error that aborted the transaction, if any. */
  get failure(): HoldfastError | undefined {
    return this.#failure
  }

  end(): void {
    this.#isOpen = false
  }

  query<Row = Record<string, unknown>>(
    text: string,
    params?: readonly unknown[],
    rowMode?: RowMode,
  ): Promise<Rows<Row>> {
    return this.#start({ text, params: params ?? [], rowMode })
  }

  // Not `async`, because that would return a second promise, whose rejection would be unhandled.
  #start<Row>(statement: Statement): Promise<Rows<Row>> {
    const result = this.#query<Row>(statement)
    // `commit` reports a failed statement that was not awaited, so it must not also cause an
    // unhandled rejection.
    if (this.#isOpen) result.catch(() => undefined)
    return result
  }

  async #query<Row>(statement: Statement): Promise<Rows<Row>> {
    this.#assertUsable(statement.text)
    this.#mayHaveSetRole ||=
      MENTIONS_ROLE.test(statement.text) || statement.params?.includes('role') === true
    const [rows = NO_ROWS] = await this.#send<Row>([statement])
    return rows
  }

  async queryAll(statements: readonly Statement[]): Promise<readonly Rows<unknown>[]> {
    for (const { text } of statements) this.#assertUsable(text)
    return this.#send(statements)
  }

  async script(text: string): Promise<void> {
    this.#assertUsable(text)
    await this.#send([{ text }])
  }

  beforeCommit(statement: Statement): void {
    this.#assertUsable(statement.text)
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
    for (const { text } of statements) this.#assertUsable(text)
    if (!this.#mayHaveSetRole) return this.#send<Row>(statements)
    return (await this.#send<Row>(withConnectionRole(statements))).slice(1, -1)
  }

  async savepoint<T>(
    work: () => Promise<{ readonly keep: boolean; readonly value: T }>,
  ): Promise<T> {
    this.#savepoints += 1
    const name = `hf_${this.#savepoints}`
    const [failure, clientError, beforeCommitCount, callbackCount] = [
      this.#failure,
      this.#clientError,
      this.#beforeCommit.length,
      this.commitCallbacks.length,
    ]
    this.#pendingCommands.push(`savepoint ${name}`)
    const rollback = async (): Promise<void> => {
      this.#beforeCommit.length = beforeCommitCount
      this.commitCallbacks.length = callbackCount
      if (this.#cancelUnusedSavepoint(name)) return
      this.#pendingCommands = []
      await this.script(`rollback to savepoint ${name}; release savepoint ${name}`)
      this.#failure = failure
      this.#clientError = clientError
    }
    try {
      const { keep, value } = await work()
      await (keep ? this.#releaseSavepoint(name) : rollback())
      return value
    } catch (error) {
      // If the rollback also fails, the error stays recorded and COMMIT is not sent.
      await waitUntilSettled(rollback())
      throw error
    }
  }

  /** @throws the error of a failed statement that `work` ignored, or HF_DB_COMMIT_UNKNOWN */
  async commit(deadline: Deadline): Promise<void> {
    // A statement that `work` did not await is part of the transaction and may have failed.
    await this.#pooled.waitUntilIdle()
    if (this.#failure !== undefined)
      await this.#assertNotAborted(this.#clientError ?? this.#failure)
    if (deadline.hasPassed()) throw timeoutError()
    if (!this.#hasBegun && this.#beforeCommit.length === 0) return
    // Any pending commands only release savepoints, which COMMIT does anyway.
    const prefix = this.#hasBegun ? [] : [{ text: this.#buildBeginScript() }]
    this.#hasBegun = true
    try {
      const last = this.#mayHaveSetRole
        ? withConnectionRole(this.#beforeCommit)
        : this.#beforeCommit
      await this.#pooled.runAll([...prefix, ...last, COMMIT])
    } catch (error) {
      this.#isCommitRejected = isServerError(error)
      throw isServerError(error) ? this.#recordFailure(error) : commitUnknownError(error)
    }
  }

  async #releaseSavepoint(name: string): Promise<void> {
    if (this.#cancelUnusedSavepoint(name)) return
    await this.#pooled.waitUntilIdle()
    const release = `release savepoint ${name}`
    if (this.#failure === undefined) {
      this.#pendingCommands.push(release)
      return
    }
    try {
      await this.script(release)
    } catch (error) {
      // Report the original error. The release failed only because `work` ignored that error.
      throw this.#failure ?? error
    }
  }

  /**
   * Cancels a savepoint that was never sent because no statement ran in it. Returns false if it was
   * sent.
   */
  #cancelUnusedSavepoint(name: string): boolean {
    const index = this.#pendingCommands.indexOf(`savepoint ${name}`)
    if (index >= 0) this.#pendingCommands.length = index
    return index >= 0
  }

  /**
   * Throws `failure` if the transaction is still aborted. It asks the server, because the handler
   * may have recovered by rolling back to its own savepoint.
   */
  async #assertNotAborted(failure: HoldfastError): Promise<void> {
    try {
      if (failure === this.#clientError) throw failure
      await this.#pooled.run((connection) => connection.script('select 1'))
      this.#failure = undefined
    } catch {
      throw new HoldfastError(failure.code, {
        detail: `${failure.detail}; the error was ignored, but the transaction could not be committed`,
        data: failure.data,
        cause: failure,
      })
    }
  }

  async #send<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    const prefix = [...(this.#hasBegun ? [] : [this.#buildBeginScript()]), ...this.#pendingCommands]
    this.#hasBegun = true
    this.#pendingCommands = []
    try {
      if (prefix.length === 0) return await this.#pooled.runAll<Row>(statements)
      const first = { text: prefix.join('; ') }
      const [, ...results] = await this.#pooled.runAll<Row>([first, ...statements])
      return results
    } catch (error) {
      throw this.#recordFailure(error)
    }
  }

  #recordFailure(error: unknown): HoldfastError {
    const failure = databaseError(error)
    this.#failure ??= failure
    if (!isServerError(error)) this.#clientError ??= failure
    return failure
  }

  #assertUsable(text: string): void {
    if (!this.#isOpen)
      throw outsideTransactionError('the transaction has ended and cannot run more statements')
    assertNotTransactionControl(text)
  }
}

function assertNotTransactionControl(text: string): void {
  if (!TRANSACTION_CONTROL.test(text)) return
  throw outsideTransactionError(
    `'${text.trim().slice(0, 20)}' is not allowed because Holdfast begins and ends the transaction`,
  )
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

function hasCode(error: unknown, code: string): boolean {
  return error instanceof HoldfastError && error.code === code
}
