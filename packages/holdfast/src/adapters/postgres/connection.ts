/**
 * A database connection that wraps one `pg` client and tracks whether it is still alive.
 *
 * Both engines are accessed through `pg`: PostgreSQL over a socket, and PGlite over an in-process
 * stream that carries the same protocol. Because there is only one driver, values, errors and row
 * counts are the same on both.
 *
 * Invariants:
 *   C1. A client always has an error listener, so losing an idle connection does not crash the
 *       process.
 *   C2. Every error from a dead client carries either a SQLSTATE of class 08 or the server's own
 *       code.
 *   C3. A prepared statement name is never reused, by any connection or process, because a pooler
 *       may hand one process's connection to another. Behind a known pooler, nothing is prepared.
 *   C4. A commit whose wait for a synchronous standby was canceled does not count as a success.
 *   C5. Statements that are sent together are atomic, and COMMIT succeeds only if the server's
 *       command tag is COMMIT.
 *
 * Only the public API of `pg` is used (ADR 0036), and the client's `processID`.
 */
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type Client, type ClientConfig, DatabaseError, type QueryResult } from 'pg'
import type { Rows, RowMode } from '../../model/index.ts'
import { type Connection, isStalePreparedStatement, type Statement } from '../../db/index.ts'
import { afterUnref, nodeRandom, randomHex } from '../../base/world/index.ts'
import { getArrayRowParser } from '../sql-clients/array-row-parsers.ts'
import { createClient, DEFAULT_TYPES } from './driver-isolation.ts'
import { type Session, startTransaction } from './session.ts'

/** The error for a connection that was lost without an error code from the server or the socket. */
export class ConnectionLost extends Error {
  override readonly name: string = 'ConnectionLost'
  /** SQLSTATE connection_failure. */
  readonly code = '08006'
}

/** The maximum number of prepared statements per connection. */
const PREPARED_MAX = 50

/**
 * The maximum number of statements that a connection ever prepares. Statements that a migration
 * made stale stay on the server, so their number needs a bound too.
 */
const PREPARED_TOTAL_MAX = 500

/**
 * Matches an insert that reads no table. Its plan never changes, so it is safe to prepare. A
 * statement that reads a table could keep a plan that was chosen while the table was still small.
 */
const PLAIN_INSERT = /^\s*insert\s(?!.*\b(?:from|join|using)\s+(?!unnest\b|\())/is

/** How long a graceful close may take before the stream is destroyed. */
const END_MS_MAX = 5_000

const COMMIT: Statement = { text: 'commit' }

const ARRAY_ROWS = { rowMode: 'array', types: { getTypeParser: getArrayRowParser } }

/** An open connection to PostgreSQL or PGlite. */
export class PgConnection {
  /** Called for each NOTIFY on a channel that this connection listens on. */
  onNotification = (): void => {}
  /** Set once after the connection is opened. PGlite has none. */
  session: Session | undefined
  readonly #client: Client
  readonly #stream: Duplex
  #closeReason: Error | undefined
  #replicationError: Error | undefined
  /** The names of the prepared statements, by their text. */
  readonly #names = new Map<string, string>()
  #preparedTotal = 0
  readonly #canPipeline: boolean
  #rowsWritten = 0
  #running = 0

  private constructor(client: Client, stream: Duplex, canPipeline: boolean) {
    this.#client = client
    this.#stream = stream
    this.#canPipeline = canPipeline
    client.on('error', (error) => this.#markClosed(error))
    client.on('end', () => this.#markClosed(undefined))
    client.on('notice', ({ routine }) => {
      // If `pg_cancel_backend` cancels the wait for a standby, PostgreSQL only warns and then
      // reports COMMIT (C4). The warning is recognized by the routine that raised it, because its
      // text depends on the server's language.
      if (routine !== 'SyncRepWaitForLSN') return
      this.#replicationError = new ConnectionLost(
        'the wait for synchronous replication was canceled',
      )
      this.#markClosed(this.#replicationError)
    })
    client.on('notification', () => this.onNotification())
  }

  /**
   * Opens a connection. `makeStream` is called once, and the connection owns the stream that it
   * returns.
   */
  static async open(
    config: ClientConfig,
    makeStream: () => Socket | Duplex,
  ): Promise<PgConnection> {
    const stream = makeStream()
    const client = createClient({ ...config, stream: () => stream })
    const connection = new PgConnection(client, stream, config.pipeline === true)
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

  /** True while statements can be sent. */
  get isAlive(): boolean {
    return this.#closeReason === undefined
  }

  /** True if the connection is alive, no statement is running and no transaction is open. */
  get isClean(): boolean {
    return this.isAlive && this.#running === 0 && this.#client.getTransactionStatus() === 'I'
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
    return this.#send<Row>({ text, params, rowMode, isApplication })
  }

  async script(text: string): Promise<void> {
    await this.#send({ text })
  }

  /**
   * Sends several statements in one write and returns the rows of each. A script returns no rows.
   * Rejects with the first error.
   */
  async runPipelined<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    const { all, isWrapped } =
      this.#client.getTransactionStatus() === 'I'
        ? startTransaction(statements, this.session?.settings)
        : { all: statements, isWrapped: false }
    // `pg` converts parameters one statement at a time, and a failure would not stop the COMMIT.
    for (const { params = [] } of all.slice(0, -1)) params.forEach(assertConvertible)
    this.#stream.cork()
    const pending = all.map((statement) => this.#send<Row>(statement))
    this.#stream.uncork()
    const results = (await Promise.allSettled(pending)).map((result) => {
      if (result.status === 'rejected') throw result.reason
      return result.value
    })
    return isWrapped ? results.slice(1, -1) : results
  }

  /** True if several statements can be in flight at once. */
  get canPipeline(): boolean {
    return this.#canPipeline
  }

  /**
   * Returns the name to prepare a statement under, or `undefined` to plan it on every execution.
   */
  #getPreparedName({ text, isPlannedOnce = false }: Statement): string | undefined {
    const known = this.#names.get(text)
    const isFull = this.#names.size >= PREPARED_MAX || this.#preparedTotal >= PREPARED_TOTAL_MAX
    if (this.session?.isPooled !== false) return undefined
    if (known !== undefined || !this.#canPipeline || isFull) return known
    if (!isPlannedOnce && !PLAIN_INSERT.test(text)) return undefined
    const name = `hf_${randomHex(nodeRandom, 12)}`
    this.#names.set(text, name)
    this.#preparedTotal += 1
    return name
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

  async #send<Row>(statement: Statement): Promise<Rows<Row>> {
    this.#running += 1
    try {
      const { command, rows, rowCount } = await this.#submit(statement)
      if (this.#replicationError !== undefined) throw this.#replicationError
      if (statement.text === COMMIT.text && command !== 'COMMIT')
        throw new Error(`the server responded to COMMIT with ${command}`)
      if (statement.params === undefined) return NO_ROWS
      if (command !== 'SELECT') this.#rowsWritten += rowCount ?? 0
      return { rows, rowCount: rowCount ?? 0 }
    } catch (error) {
      // Forget all prepared statements, not only this one. A migration often changes several
      // tables, and each stale statement would otherwise fail once.
      if (isStalePreparedStatement(error)) this.#names.clear()
      // If a parameter cannot be converted, `pg` closes the statement but still counts it as prepared.
      if (!(error instanceof DatabaseError)) this.#names.delete(statement.text)
      if (this.isAlive || hasCode(error)) throw error
      throw new ConnectionLost('the connection was lost', { cause: this.#closeReason ?? error })
    } finally {
      this.#running -= 1
    }
  }

  #submit(statement: Statement): Promise<QueryResult> {
    const { text, params, rowMode, isApplication } = statement
    if (params === undefined || text === COMMIT.text) return this.#client.query(text)
    const name = this.#getPreparedName(statement)
    const config = {
      text,
      values: [...params],
      // The extended protocol allows only one statement, even without parameters.
      queryMode: 'extended',
      ...(name === undefined ? {} : { name }),
      ...(isApplication === true ? {} : { types: DEFAULT_TYPES }),
      ...(rowMode === 'array' ? ARRAY_ROWS : {}),
    }
    return this.#client.query(config)
  }

  #markClosed(error: Error | undefined): void {
    this.#closeReason ??= error ?? new ConnectionLost('the connection ended')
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
    query: (text, params, rowMode, isApplication) =>
      connection.query(text, params, rowMode, isApplication),
    script: (text) => connection.script(text),
    ...(connection.canPipeline ? { runPipelined: (all) => connection.runPipelined(all) } : {}),
    release: (options) => {
      if (!isCheckedOut) return
      isCheckedOut = false
      onRelease(options)
    },
  }
}

const NO_ROWS = { rows: [], rowCount: 0 }

/** Throws what `pg` would throw for an object that JSON cannot represent. */
function assertConvertible(param: unknown): void {
  if (Array.isArray(param)) param.forEach(assertConvertible)
  else if (typeof param === 'object' && !ArrayBuffer.isView(param)) JSON.stringify(param)
}

function hasCode(error: unknown): boolean {
  return error instanceof Error && typeof Reflect.get(error, 'code') === 'string'
}
