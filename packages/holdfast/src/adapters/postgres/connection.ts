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
 *   C3. A prepared statement name identifies the same statement on every connection of every
 *       process, because a pooler may hand one process's connection to another.
 *   C4. A commit whose wait for a synchronous standby was canceled does not count as a success.
 */
import { createHash } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { Client, type ClientConfig } from 'pg'
import type { Rows, RowMode } from '../../model/index.ts'
import type { Connection, Statement } from '../../db/index.ts'
import { Pipeline, type PipelinedStatement } from './pipeline.ts'

/** The error for a connection that was lost without an error code from the server or the socket. */
export class ConnectionLost extends Error {
  override readonly name: string = 'ConnectionLost'
  /** SQLSTATE connection_failure. */
  readonly code = '08006'
}

/** The maximum number of prepared statements per connection. */
const PREPARED_MAX = 50

/**
 * Matches an insert that reads no table. Its plan never changes, so it is safe to prepare. A
 * statement that reads a table could keep a plan that was chosen while the table was still small.
 */
const PLAIN_INSERT = /^\s*insert\s(?!.*\b(?:from|join|using)\s+(?!unnest\b|\())/is

/** Matches the prepared statements that return no rows. */
const RETURNS_NO_ROWS = /^\s*(?:commit|insert\s(?!.*\breturning\b))/is

type Prepared = Pick<PipelinedStatement, 'name' | 'returnsNoRows'>

/** COMMIT is always prepared, because it needs no plan and ends every transaction. */
const COMMIT = 'commit'

/** An open connection to PostgreSQL or PGlite. */
export class PgConnection {
  /** Called for each NOTIFY on a channel that this connection listens on. */
  onNotification = (): void => {}
  readonly #client: Client
  readonly #stream: Duplex
  #closeReason: Error | undefined
  #replicationError: Error | undefined
  readonly #names = new Map<string, Prepared>()
  readonly #prepared = new Set<string>()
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
      // After `pg_cancel_backend`, PostgreSQL only warns and then reports COMMIT. The warning's text is
      // translated, but the name of the routine that raised it is not.
      if (routine !== 'SyncRepWaitForLSN') return
      this.#replicationError = new ConnectionLost('the wait for synchronous replication was canceled')
      this.#markClosed(this.#replicationError)
    })
    client.on('notification', () => this.onNotification())
  }

  /**
   * Opens a connection. `makeStream` is called once, and the connection owns the stream that it
   * returns.
   */
  static async open(config: ClientConfig, makeStream: () => Socket | Duplex): Promise<PgConnection> {
    const stream = makeStream()
    const client = new Client({ ...config, stream: () => stream })
    const connection = new PgConnection(client, stream, config.pipeline === true)
    try {
      await connection.#client.connect()
      return connection
    } catch (error) {
      connection.destroy()
      throw error
    }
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
  ): Promise<Rows<Row>> {
    const [rows = NO_ROWS] = await this.#sendPipeline<Row>([{ text, params, shape: rowMode }])
    return rows
  }

  async script(text: string): Promise<void> {
    await this.#awaitResult(this.#client.query(text))
  }

  /**
   * Sends several statements in one write and returns the rows of each. A script returns no rows.
   */
  async runPipelined<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]> {
    this.#stream.cork()
    const results = groupStatements(statements).map(async (group) => {
      if (Array.isArray(group)) return this.#sendPipeline<Row>(group)
      await this.script(group.text)
      return [NO_ROWS]
    })
    this.#stream.uncork()
    const settled = await Promise.allSettled(results)
    return settled.flatMap((each) => {
      if (each.status === 'rejected') throw each.reason
      return each.value
    })
  }

  /** True if several statements can be in flight at once. */
  get canPipeline(): boolean {
    return this.#canPipeline
  }

  /**
   * Returns how to prepare a statement, or `undefined` if it should be planned on every execution.
   */
  #getPrepared({ text, isPlannedOnce = false }: PipelinedStatement): Prepared | undefined {
    const known = this.#names.get(text)
    if (known !== undefined || !this.#canPipeline || this.#names.size >= PREPARED_MAX) return known
    if (!isPlannedOnce && text !== COMMIT && !PLAIN_INSERT.test(text)) return undefined
    const digest = createHash('sha256').update(text).digest('base64url')
    const prepared = { name: `hf_${digest}`, returnsNoRows: RETURNS_NO_ROWS.test(text) }
    this.#names.set(text, prepared)
    return prepared
  }

  /** Closes the connection gracefully. */
  async end(): Promise<void> {
    await this.#client.end()
  }

  /** Closes the stream immediately. The server rolls back any open transaction when it notices. */
  destroy(): void {
    this.#markClosed(undefined)
    this.#stream.destroy()
  }

  async #sendPipeline<Row>(statements: readonly PipelinedStatement[]): Promise<readonly Rows<Row>[]> {
    const withNames = statements.map((each) => ({ ...each, ...this.#getPrepared(each) }))
    const pipeline = this.#client.query(new Pipeline(withNames, this.#prepared))
    const results = await this.#awaitResult(pipeline.results)
    for (const { isRead, rowCount } of results) if (!isRead) this.#rowsWritten += rowCount
    // The cast is unchecked: `Row` is the type that the author of the statement declared.
    return results as readonly Rows<Row>[]
  }

  async #awaitResult<T>(pending: Promise<T>): Promise<T> {
    this.#running += 1
    try {
      const result = await pending
      if (this.#replicationError !== undefined) throw this.#replicationError
      return result
    } catch (error) {
      if (this.isAlive || hasCode(error)) throw error
      throw new ConnectionLost('the connection was lost', { cause: this.#closeReason ?? error })
    } finally {
      this.#running -= 1
    }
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
    query: (text, params, rowMode) => connection.query(text, params, rowMode),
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

/** Groups consecutive parameterized statements into one pipeline. Each script stays separate. */
function groupStatements(statements: readonly Statement[]): (PipelinedStatement[] | Statement)[] {
  const groups: (PipelinedStatement[] | Statement)[] = []
  for (const { params, ...statement } of statements) {
    const last = groups.at(-1)
    if (params === undefined) groups.push(statement)
    else if (Array.isArray(last)) last.push({ ...statement, params })
    else groups.push([{ ...statement, params }])
  }
  return groups
}

function hasCode(error: unknown): boolean {
  return error instanceof Error && typeof Reflect.get(error, 'code') === 'string'
}
