/**
 * A database connection that wraps one `pg` client and tracks whether it is still alive.
 *
 * Both engines are accessed through `pg`: PostgreSQL over a socket, and PGlite over an in-process
 * stream that carries the same protocol. Because there is only one driver, values, errors and row
 * counts are the same on both.
 *
 * Invariants:
 *   clients-always-have-error-listeners: A client always has an error listener, so losing an idle connection does not
 *     crash the process.
 *   dead-client-errors-are-lost-connections: If the connection has not survived a statement, `isConnectionLost` is
 *     true for its error, whatever code and severity the server or a pooler has given it.
 *   pooler-tracks-whatever-stays-prepared: Behind a known pooler, nothing stays prepared unless the pooler tracks it.
 *   unconfirmed-commit-is-no-success: A commit does not count as a success if its wait for a synchronous standby was
 *     canceled, or if a Citus worker did not confirm it.
 *   statements-sent-together-are-atomic: Statements that are sent together are atomic, and COMMIT succeeds only if the
 *     server's command tag is COMMIT.
 *   failure-waits-for-ready-server: A failure is reported only when the server is ready again or the connection is
 *     lost, so that the transaction's status is current.
 *
 * Only the public API of `pg` is used (ADR 0083), and the client's `processID` and `connectionParameters`.
 */
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type Client, DatabaseError } from 'pg'
import type { RowMode, Rows } from '../../model/executor.ts'
import type { Connection, Statement } from '../connection.ts'
import { addressOf } from '../pg-address.ts'
import { isConnectionLost, isStalePreparedStatement } from '../sqlstate.ts'
import { afterUnref } from '../../base/world/node.ts'
import { getArrayRowParser } from './array-row-parsers.ts'
import { resetsKeepalives, SET_KEEPALIVES } from './abandoned-transactions.ts'
import { Batch, type Execution, toWireValues } from './batch.ts'
import { requireChannelBinding } from './channel-binding.ts'
import type { OwnClientConfig } from './client-config.ts'
import { createClient, DEFAULT_TYPES } from './driver-isolation.ts'
import type { WireValue } from './messages.ts'
import { type PreparedStatements, newStatement } from './prepared-statements.ts'
import { type Command, type Session, toCommands } from './session.ts'
import type { SessionCleaner } from './session-cleaner.ts'

/** The error for a connection that was lost without an error code from the server or the socket. */
export class ConnectionLost extends Error {
  override readonly name: string = 'ConnectionLost'
  /** SQLSTATE connection_failure. */
  readonly code = '08006'
}

/** A prepared statement keeps the types of its parameters, which a migration can make wrong. */
class OutdatedParameters extends Error {
  override readonly name: string = 'OutdatedParameters'
  /** SQLSTATE invalid_sql_statement_name, as for any statement that must be prepared again. */
  readonly code = '26000'
}

/** SQLSTATEs undefined_function and datatype_mismatch. */
const TYPE_ERRORS = new Set<unknown>(['42883', '42804'])

/** SQLSTATE class 42 (such as undefined_table), and too_many_columns. */
const INVALID_GUARD = /^(?:42|54011)/

/**
 * In these cases the server only warns, and then reports COMMIT (unconfirmed-commit-is-no-success). A warning is
 * recognized by the routine that raised it, because its text depends on the server's language.
 */
const UNCONFIRMED_COMMITS = new Map<string | undefined, string>([
  ['SyncRepWaitForLSN', 'the wait for synchronous replication was canceled'],
  ['FinishRemoteTransactionCommit', 'a Citus worker did not confirm the commit'],
])

/** How long a graceful close may take before the stream is destroyed. */
const END_MS_MAX = 5_000

const ARRAY_TYPES = { getTypeParser: getArrayRowParser }

/** Ends a round trip. Without an error, it has succeeded. */
type Done = (error?: unknown) => void

/** An open connection to PostgreSQL or PGlite. */
export class PgConnection {
  /** Called for each NOTIFY on a channel that this connection listens on. */
  onNotification = (_channel: string, _payload: string): void => {}
  /** Called when the connection is lost or closed, possibly more than once. */
  onClosed = (): void => {}
  /** Set once after the connection is opened. PGlite has none. */
  session: Session | undefined
  /** Set once on a connection to PostgreSQL that can keep statements (pooler-tracks-whatever-stays-prepared). */
  prepared: PreparedStatements | undefined
  /** Set once on a connection that can run the application's statements. */
  cleaner: SessionCleaner | undefined
  /** See `Connection.address`. */
  readonly address: string
  readonly #client: Client
  readonly #stream: Duplex
  #closeReason: Error | undefined
  #commitError: Error | undefined
  /**
   * Called when the server is ready for the next statement, or the connection is closed
   * (failure-waits-for-ready-server).
   */
  #onReady: (() => void) | undefined
  #rowsWritten = 0
  #running = 0
  /** `I` outside a transaction. Older versions of `pg` do not keep this status. */
  #transactionStatus: string | undefined

  private constructor(client: Client, stream: Duplex) {
    this.#client = client
    this.#stream = stream
    this.address = addressOf(client)
    // This runs before the listener that `pg` adds when it connects, which completes the statement.
    client.connection.on('readyForQuery', ({ status }: { status: string }) => {
      this.#transactionStatus = status
    })
    client.on('error', (error) => this.#markClosed(error))
    client.on('end', () => this.#markClosed(undefined))
    client.on('notice', ({ routine }) => {
      const reason = UNCONFIRMED_COMMITS.get(routine)
      if (reason === undefined) return
      this.#commitError = new ConnectionLost(reason)
      this.#markClosed(this.#commitError)
    })
    client.on('drain', () => this.#onReady?.())
    client.on('notification', ({ channel, payload = '' }) => this.onNotification(channel, payload))
  }

  /**
   * Opens a connection. `makeStream` is called once, and the connection owns the stream that it
   * returns.
   */
  static async open(
    config: OwnClientConfig,
    makeStream: () => Socket | Duplex,
  ): Promise<PgConnection> {
    const stream = makeStream()
    const client = createClient({ ...config, stream: () => stream })
    const connection = new PgConnection(client, stream)
    if (config.requiresChannelBinding === true) requireChannelBinding(client)
    try {
      await connection.#client.connect()
      return connection
    } catch (error) {
      connection.destroy()
      throw error
    }
  }

  /** The process ID that the server or the pooler announced. */
  get processId(): unknown {
    return Reflect.get(this.#client, 'processID')
  }

  /** The TCP port at this end, if there is one. */
  get localPort(): number | undefined {
    return this.#stream instanceof Socket ? this.#stream.localPort : undefined
  }

  /** True while statements can be sent. */
  get isAlive(): boolean {
    return this.#closeReason === undefined
  }

  /** True if the connection is alive, no statement is running and no transaction is open. */
  get isClean(): boolean {
    return this.isAlive && !this.isRunning && this.#transactionStatus === 'I'
  }

  /** True while a statement is waiting for its result. */
  get isRunning(): boolean {
    return this.#running > 0
  }

  /** Returns the number of rows inserted, updated or deleted since the last call. */
  takeRowsWritten(): number {
    const rows = this.#rowsWritten
    this.#rowsWritten = 0
    return rows
  }

  async query<Row>(
    text: string,
    params: readonly unknown[] = [],
    rowMode?: RowMode,
    isApplication?: boolean,
  ): Promise<Rows<Row>> {
    const [rows = NO_ROWS] = await this.#runAndClean<Row>(
      [{ text, params, rowMode, isApplication }],
      [],
    )
    return rows
  }

  async script(text: string): Promise<void> {
    await this.#runAndClean([{ text }], [])
  }

  /** See `Connection.runPipelined`. Only a script takes a round trip of its own. */
  runPipelined<Row>(
    statements: readonly Statement[],
    results: Rows<Row>[] = [],
  ): Promise<readonly Rows<Row>[]> {
    const isInTransaction = this.#transactionStatus !== 'I'
    const commands = toCommands(statements, isInTransaction, this.session)
    if (this.session?.isPooled !== false || !statements.some(resetsKeepalives))
      return this.#runAndClean(commands, results)
    const restore: Command = { ...SET_KEEPALIVES, isHidden: true }
    return this.#runAndClean([...commands, restore], results)
  }

  /** Closes the connection gracefully. */
  async end(): Promise<void> {
    await this.#client.end()
  }

  /** Closes the connection gracefully, or by force if the server does not respond. */
  endInBackground(): void {
    const cancel = afterUnref(END_MS_MAX, () => this.destroy())
    void Promise.allSettled([this.end()]).then(cancel)
  }

  /** Closes the stream immediately. The server rolls back any open transaction when it notices. */
  destroy(): void {
    this.#markClosed(undefined)
    this.#stream.destroy()
  }

  /** Lets the process exit. A socket stays open until then, and any other stream is closed. */
  unref(): void {
    if (this.#stream instanceof Socket) this.#stream.unref()
    else this.destroy()
  }

  #runAndClean<Row>(commands: readonly Command[], results: Rows<Row>[]): Promise<Rows<Row>[]> {
    const cleanup = this.cleaner?.follow(commands)
    if (cleanup === undefined) return this.#run(commands, results)
    return this.#runWithCleanup(commands, cleanup, results)
  }

  /** See `sessions-are-restored` in `session-cleaner.ts`. A cleanup that fails does not fail the commit before it. */
  async #runWithCleanup<Row>(
    commands: readonly Command[],
    cleanup: readonly Command[],
    results: Rows<Row>[],
  ): Promise<Rows<Row>[]> {
    const expected = results.length + commands.filter(({ isHidden }) => isHidden !== true).length
    // A script would take a round trip of its own.
    const batched = commands.map((each) =>
      each.text === 'rollback' ? { ...each, params: [] } : each,
    )
    try {
      await this.#run([...batched, ...cleanup], results)
      if (this.cleaner?.isOverdue === true) await this.#run(this.cleaner.restore(), [])
    } catch (error) {
      if (results.length < expected || this.#commitError !== undefined) throw error
      this.destroy()
    }
    return results
  }

  #run<Row>(commands: readonly Command[], results: Rows<Row>[]): Promise<Rows<Row>[]> {
    const script = commands.find(({ params }) => params === undefined)
    if (script !== undefined && commands.length > 1) {
      const end = Math.max(commands.indexOf(script), 1)
      const runRest = () => this.#run(commands.slice(end), results)
      return this.#run(commands.slice(0, end), results).then(runRest)
    }
    return new Promise((resolve, reject) => {
      const done: Done = (error = this.#commitError) => {
        this.#running -= 1
        if (error === undefined) return resolve(results)
        if (this.isAlive || isConnectionLost(error)) return reject(error)
        const cause = error instanceof DatabaseError ? error : this.#closeReason
        reject(new ConnectionLost('the connection was lost', { cause }))
      }
      if (script === undefined) this.#sendBatch(commands, results, done)
      else this.#sendScript(script.text, results, done)
      this.#running += 1
    })
  }

  #sendScript(text: string, results: Rows<unknown>[], done: Done): void {
    this.#client.query(text, (error: unknown) => {
      if (error !== null) return this.#afterError(error, () => done(error))
      results.push(NO_ROWS)
      done()
    })
  }

  #sendBatch(commands: readonly Command[], results: Rows<unknown>[], done: Done): void {
    const { converted, conversionError } = this.#convertParams(commands)
    const closed = this.prepared?.expire() ?? []
    const executions = converted.map(([command, values]) => this.#toExecution(command, values))
    const batch = new Batch(executions, closed, results, (error) => {
      this.#rowsWritten += batch.rowsWritten
      if (error === undefined) return done(conversionError)
      const reported = this.#forgetPrepared(error, batch)
      this.#afterError(error, () => done(reported))
    })
    this.#client.query(batch)
  }

  /**
   * Converts the parameters, up to the first statement for which that fails. The statements before it
   * are still sent, unless the server would commit them (statements-sent-together-are-atomic).
   */
  #convertParams(commands: readonly Command[]) {
    const converted: (readonly [Command, WireValue[]])[] = []
    try {
      for (const command of commands) converted.push([command, toWireValues(command.params ?? [])])
      return { converted, conversionError: undefined }
    } catch (thrown) {
      const conversionError = thrown ?? new Error('a parameter could not be converted')
      const isIdle = this.#transactionStatus === 'I'
      if (isIdle && commands[0]?.text.startsWith('begin') !== true) throw thrown
      return { converted, conversionError }
    }
  }

  #toExecution(command: Command, values: WireValue[]): Execution {
    const { rowMode, isApplication = false } = command
    const parsing = isApplication ? this.#client : DEFAULT_TYPES
    const types = (rowMode ?? 'object') === 'object' ? parsing : ARRAY_TYPES
    const statement = command.statement ?? this.prepared?.get(command) ?? newStatement()
    return { command, values, statement, types }
  }

  /** Forgets the statements that a failure has made doubtful, and returns the error to report. */
  #forgetPrepared(failure: unknown, { current: failed, parsed, isAtGuard }: Batch): unknown {
    if (this.prepared === undefined) return failure
    for (const { command } of parsed) this.prepared.forget(command.text)
    if (failed !== undefined) this.prepared.forget(failed.command.text)
    const wasReused =
      failed !== undefined && parsed.every(({ statement }) => statement !== failed.statement)
    const code = failure instanceof DatabaseError ? (failure.code ?? '') : ''
    // The retry sends the statement itself, and gets its own error if it has one.
    const isGuardInvalid = isAtGuard && INVALID_GUARD.test(code)
    if (isGuardInvalid && failed !== undefined) this.prepared.reject(failed.command.text)
    // SQLSTATE duplicate_prepared_statement. Names are unique, so a pooler has lost track of its own.
    const isDuplicate = code === '42P05' && failed?.statement.isPooled === true
    const error =
      isGuardInvalid || isDuplicate || (wasReused && TYPE_ERRORS.has(code))
        ? new OutdatedParameters('a prepared statement no longer fits its tables', {
            cause: failure,
          })
        : failure
    if (isStalePreparedStatement(error)) this.prepared.pause()
    return error
  }

  /** See `failure-waits-for-ready-server`. The server sends its error before it says that it is ready. */
  #afterError(error: unknown, report: () => void): void {
    if (!(error instanceof DatabaseError) || !this.isAlive) return report()
    this.#onReady = () => {
      this.#onReady = undefined
      report()
    }
  }

  #markClosed(error: Error | undefined): void {
    this.#closeReason ??= error ?? new ConnectionLost('the connection ended')
    this.#onReady?.()
    this.onClosed()
  }
}

/**
 * Wraps a connection for one checkout from the pool. Only the first call to `release` has an
 * effect.
 */
export function checkout(
  connection: PgConnection,
  onRelease: (options: { readonly broken: boolean }) => void,
): Connection {
  let isCheckedOut = true
  return {
    schema: connection.session?.schema,
    address: connection.session && connection.address,
    hasLoadedCitus: connection.session?.hasLoadedCitus,
    query: (text, params, rowMode, isApplication) =>
      connection.query(text, params, rowMode, isApplication),
    script: (text) => connection.script(text),
    runPipelined:
      connection.session && ((statements, results) => connection.runPipelined(statements, results)),
    release: (options) => {
      if (!isCheckedOut) return
      isCheckedOut = false
      onRelease(options)
    },
  }
}

const NO_ROWS = { rows: [], rowCount: 0 }
