/**
 * The connection and pool interfaces that a database adapter implements.
 *
 * Transactions, deadlines, error codes and migrations are implemented once in this folder on top of
 * these interfaces, and run unchanged on PGlite, on PostgreSQL and in the simulator.
 *
 * Invariants for every adapter (test/conformance/database):
 *   values-convert-as-in-pg: Values are converted as in `pg`: bigint and numeric to strings, timestamps to `Date`, json
 *     to parsed values, and bytea to bytes. A `Temporal` parameter is sent as its text.
 *   errors-carry-their-sqlstate: A failed statement's error has the SQLSTATE in `code`, if there is one.
 *   broken-connections-are-never-reused: After `release({ broken: true })`, the connection is never reused and the
 *     server rolls back its open transaction.
 *   pipelined-statements-keep-order: Pipelined statements run in order, as if each were sent separately.
 */
import type { RowMode, Rows } from '../model/executor.ts'
import type { WalState } from './wal-state.ts'

/**
 * Describes one SQL statement. Without `params` it is a script, which may contain several
 * statements and returns no rows.
 */
export interface Statement {
  readonly text: string
  readonly params?: readonly unknown[]
  /** @defaultValue 'object' */
  readonly rowMode?: RowMode | undefined
  /**
   * True if the plan does not depend on the size of a table, so that it never has to be made again.
   *
   * @defaultValue false
   */
  readonly isPlannedOnce?: boolean
  /** True for a script of BEGIN and any timeouts. An adapter may split it at each `; `. */
  readonly isBegin?: boolean
  /**
   * Set on the first statement of a transaction: the time after which the client has either ended the transaction
   * or discarded its connection. An adapter should make the server end a transaction that lasts longer.
   */
  readonly abandonedAfterMs?: number | undefined
  /**
   * True if the statement only changes a transaction-local setting for the statements after it.
   * Without pipelining it is skipped, because those statements may run in separate transactions.
   */
  readonly isSetting?: boolean
  /**
   * True if the application wrote the statement. It is sent unchanged, and its rows are read with
   * the application's type parsers. Otherwise `hf.` stands for Holdfast's schema, except in a script.
   */
  readonly isApplication?: boolean | undefined
  /**
   * True if the adapter must not put a transaction around the statement when it is sent alone.
   * Behind a pooler, the server then applies no timeout and none of the URL's settings.
   */
  readonly isStandalone?: boolean
}

/** The result of a script. */
export const NO_ROWS: Rows<never> = { rows: [], rowCount: 0 }

/** Represents a database connection that the caller uses exclusively until it is released. */
export interface Connection {
  /** The schema of Holdfast's tables (`framework-schema.ts`). @defaultValue 'hf' */
  readonly schema?: string | undefined
  /** The server and the database (`pg-address.ts`). An embedded or a simulated database has none. */
  readonly address?: string | undefined
  /**
   * Whether the server had loaded Citus when the connection was opened (`remote-writes.ts`). It is undefined if the
   * connection commits in two phases, or checks for Citus by itself.
   */
  readonly hasLoadedCitus?: boolean | undefined
  /** Runs one statement. The arguments are those of `Statement`. */
  query<Row = Record<string, unknown>>(
    text: string,
    params?: readonly unknown[],
    rowMode?: RowMode,
    isApplication?: boolean,
  ): Promise<Rows<Row>>
  /** Runs a multi-statement script without parameters. */
  script(text: string): Promise<void>
  /**
   * Sends several statements in one round trip and returns the rows of each. Rejects with the first
   * error, and `results` then has the rows of the statements before it. If the server reported the
   * error, it has skipped the later ones. Adapters without a round-trip cost omit this method.
   */
  readonly runPipelined?:
    | (<Row>(
        statements: readonly Statement[],
        results?: Rows<Row>[],
      ) => Promise<readonly Rows<Row>[]>)
    | undefined
  /** Replaces PostgreSQL's WAL functions. Only a simulated server implements it. */
  readWal?(): Promise<WalState>
  /** Returns the connection to the pool. Call it exactly once. */
  release(options: { readonly broken: boolean }): void
}

/** A connection to a server that stays open for as long as this process lives, unless it is cut. */
export interface Lifeline {
  /** The process ID that the server has announced. */
  readonly pid: number
  /** The TCP port at this end. It is missing on a Unix socket, and if any connection of the pool leads to a pooler. */
  readonly port: number | undefined
  readonly ended: Promise<void>
  /** Keeps it open until the result is called, even if its pool closes. It then does not keep the process alive. */
  keep(): () => void
}

/** Manages a bounded set of connections to one database. */
export interface ConnectionPool {
  /**
   * True if no other process can open the database, which means that no other process can hold a
   * lease. Otherwise statements cost a server resources, so an idle service polls it less often.
   */
  readonly exclusive: boolean
  /** True for a real PostgreSQL server, which other services may use too. */
  readonly isServer?: boolean
  /**
   * Waits up to `waitMsMax` for a connection.
   *
   * @throws HF_DB_UNREACHABLE (effect none). The message names the server but not the password.
   */
  acquire(waitMsMax: number): Promise<Connection>
  /**
   * Calls `onNotification` for each NOTIFY on the channel, and returns a function that stops listening.
   * Notifications may be lost. Omitted if the database has none. `onLifeline` receives each connection to a server
   * on which it listens.
   */
  listen?(
    channel: string,
    onNotification: (payload: string) => void,
    onLifeline?: (lifeline: Lifeline) => void,
  ): () => void
  /**
   * Creates a separate pool of one connection to the same database, which the caller must close.
   * Omitted if the database has no further connections.
   */
  openDedicated?(): ConnectionPool
  /** Returns how busy the pool is. Omitted if the pool does not track that. */
  usage?(): PoolUsage
  /** Closes all connections. Later calls to `acquire` throw HF_DB_UNREACHABLE. */
  close(): Promise<void>
}

/** How busy a connection pool is. */
export interface PoolUsage {
  /** The connections that are acquired. */
  readonly used: number
  readonly max: number
  /** The callers that wait for a connection. */
  readonly waiting: number
}

/** Runs statements. Both connections and transactions implement it. */
export interface Executor {
  /** See `SqlExecutor`. */
  readonly '~schema'?: string | undefined
  query<Row>(text: string, params?: readonly unknown[]): Promise<Rows<Row>>
}
