/**
 * The interface to a service's database: single statements and transactions with deadlines.
 *
 * Invariants:
 *   database-waits-end-by-deadline: No caller waits beyond its deadline. The server gives each statement the time that
 *     was left when its round trip began, plus at most 10% and a second. ADR 0083 has the exceptions.
 *   every-transaction-has-an-outcome: Every transaction is committed, rolled back, or reported as HF_DB_COMMIT_UNKNOWN.
 *   ended-transaction-rejects-statements: A transaction's executor rejects statements after the transaction has ended.
 *   database-errors-have-codes: Every database error is a `HoldfastError` whose code is derived from the SQLSTATE
 *     (`sqlstate.ts`).
 */
import type { HandlerExecutor, Rows, SqlExecutor, TransactionIsolation } from '../model/executor.ts'
import type { ConnectionPool, Executor, Statement } from './connection.ts'
import type { ConnectionShare, ShareClaim } from './connection-share.ts'

/** A statement that is sent together with COMMIT. */
export interface FinalStatement extends Statement {
  /** Receives the statement's rows if the commit is confirmed. It must not throw. */
  onRows?(rows: readonly unknown[]): void
}

/** The part of a transaction that belongs to the application's own SQL client. */
export interface ClientHandle {
  /** The library's own object. */
  readonly tx: unknown
  readonly isolation: string
  /** Sets the function that sees the statements of the application's savepoints. */
  readonly onStatement: (listener: (text: string) => void) => void
  /** Call it between the application's callback and the writes that record its work. It restores the role. */
  readonly afterCallback: () => Promise<void>
}

/**
 * Runs Holdfast's statements in an open transaction. The application gets `application` instead.
 */
export interface Transaction extends SqlExecutor {
  /** The schema of Holdfast's tables, which a script must name itself (`qualify`). */
  readonly schema: string
  /** Runs the application's statements, which are sent exactly as they are written. */
  readonly application: HandlerExecutor
  /** Set if the application's own SQL client has opened the transaction. The application gets its `tx` instead. */
  client?: ClientHandle | undefined
  /**
   * Runs several statements in order and returns the rows of each. They share one round trip if the
   * connection supports pipelining.
   */
  queryAll(statements: readonly Statement[]): Promise<readonly Rows<unknown>[]>
  /** Runs a multi-statement script without parameters, such as a migration. */
  script(text: string): Promise<void>
  /** Queues statements on behalf of the application, like `HandlerExecutor.defer`. */
  deferAll(statements: readonly Statement[]): void
  /** Sends the deferred statements now, for a caller that must know whether one of them fails. */
  sendDeferred(): Promise<void>
  /** Makes the commit wait for `check`, which may run statements. If it rejects, the transaction fails. */
  addCheck(check: Promise<unknown>): void
  /**
   * Queues a statement to run last, in the same round trip as COMMIT. If it fails, the transaction
   * fails.
   */
  beforeCommit(statement: FinalStatement): void
  /** Calls `callback` if the commit is confirmed. An error that it throws is ignored. */
  afterCommit(callback: () => void): void
  /**
   * Runs a statement on Holdfast's own tables while a handler is running. It uses the connection's
   * role even if the handler has switched to another one.
   */
  frameworkQuery<Row>(text: string, params?: readonly unknown[]): Promise<Rows<Row>>
  /** Like `frameworkQuery`, for several statements. They share one round trip if possible. */
  frameworkQueryAll<Row>(statements: readonly Statement[]): Promise<readonly Rows<Row>[]>
  /** Like `frameworkQuery`, for a statement without a result. It travels with a later round trip. */
  frameworkDefer(statement: Statement): Promise<void>
  /**
   * Runs `work` in a savepoint, which is rolled back if `work` throws or returns `keep: false`. The
   * transaction stays open.
   */
  savepoint<T>(work: () => Promise<{ readonly keep: boolean; readonly value: T }>): Promise<T>
  /**
   * Rolls back everything so far and keeps the connection. The next statement begins a new
   * transaction with the same options and deadline. It rejects the application's
   * statements, so that work which a handler left running cannot continue in it.
   */
  restart(): Promise<void>
}

/** Sets the timeouts, access mode and isolation level of a transaction. */
export interface TransactionOptions {
  /**
   * The time until the caller's deadline, in ms. It covers connecting, statements, lock waits and
   * the commit.
   */
  readonly timeoutMs: number
  /**
   * A separate limit on the wait for the first connection, in ms. `timeoutMs` then starts when that
   * wait ends. @defaultValue the wait is part of `timeoutMs`
   */
  readonly connectTimeoutMs?: number | undefined
  /** The maximum wait for one lock, in ms. @defaultValue the smaller of 5 s and `timeoutMs` */
  readonly lockTimeoutMs?: number
  /** If true, writes fail with SQLSTATE 25006. @defaultValue false */
  readonly readOnly?: boolean
  /** 'repeatable read' is the most that a standby offers. @defaultValue 'read committed' */
  readonly isolation?: TransactionIsolation | 'repeatable read'
  /**
   * The bucket that the transaction works on. It fails with HF_DB_WRONG_SHARD unless this database
   * owns the bucket (`bucket-fence.ts`). @defaultValue no fence
   */
  readonly bucket?: number | undefined
  /** Gives a read-only transaction one snapshot, also under read committed. @defaultValue false */
  readonly hasOneSnapshot?: boolean
  /** Set it if the transaction runs the application's code. @defaultValue it can use any connection */
  readonly share?: ShareClaim | undefined
}

/** The options of statements outside a transaction. */
export interface StatementOptions {
  /** Makes the statements of `queryAll` one transaction, on every kind of database. */
  readonly isAtomic?: boolean
  readonly timeoutMs?: number
  /**
   * True if nothing depends on the write surviving a crash, and it does not wait for standbys. It
   * then needs no quorum. @defaultValue false
   */
  readonly isLosable?: boolean
}

/** The options of `runStandalone`. */
export interface StandaloneOptions {
  readonly timeoutMs: number
  /** True if it names the schema of each table, and so works with any search path. @defaultValue false */
  readonly isQualified?: boolean
}

/** Provides access to the database that one service owns. */
export interface Database {
  readonly exclusive: boolean
  /** The database that this one is a view of. What is cached per database is cached for that one. */
  readonly base?: Database
  /** See `ConnectionPool.isServer`. */
  readonly isServer?: boolean
  /** True for an embedded database that passes its notifications to the listeners of this process. */
  readonly notifiesItself?: boolean
  /** Divides the pool's connections. Absent in a view. */
  readonly share?: ConnectionShare | undefined
  /** Runs one statement in its own transaction. `timeoutMs` defaults to 5 s. */
  query<Row = Record<string, unknown>>(
    text: string,
    params?: readonly unknown[],
    options?: StatementOptions,
  ): Promise<Rows<Row>>
  /**
   * Runs several statements in order and returns the rows of each. `timeoutMs` defaults to 5 s.
   *
   * The statements are not always atomic, unless `isAtomic` is set. On a server,
   * they share one round trip and one transaction. Elsewhere, each statement commits separately,
   * and a failure leaves the earlier ones committed.
   */
  queryAll(
    statements: readonly Statement[],
    options?: StatementOptions,
  ): Promise<readonly Rows<unknown>[]>
  /**
   * Runs a statement that PostgreSQL refuses in a transaction, such as CREATE INDEX CONCURRENTLY.
   * It is never retried, because a failure can leave a part of its work behind. Only
   * migrations need it.
   */
  runStandalone?(text: string, options: StandaloneOptions): Promise<void>
  /**
   * Runs `work` in a transaction, which commits if `work` returns and rolls back if it throws.
   * After a conflict, `work` is retried from the start if the deadline allows.
   */
  transaction<T>(options: TransactionOptions, work: (tx: Transaction) => Promise<T>): Promise<T>
  /**
   * See `ConnectionPool.listen`. Returns `undefined` if no other process can send notifications.
   */
  listen?(
    ...subscriber: Parameters<NonNullable<ConnectionPool['listen']>>
  ): (() => void) | undefined
  /** See `ConnectionPool.openDedicated`. Returns `undefined` if the pool does not support it. */
  openDedicated?(): Database | undefined
  /** Present if writes need a quorum. Commits an empty transaction. @throws HF_DB_NO_QUORUM */
  verifyQuorum?(): Promise<void>
  /** Present in a cluster. Waits until all servers have finished the earlier commits (`whenVisible`). */
  readonly awaitCommits?: (() => Promise<void>) | undefined
  /** Present in a cluster. Adapts the transactions that the application's own client opens. */
  readonly clientAdapter?: ClientAdapter | undefined
  /** True if the database would have been opened as a cluster, had it had the extension then. */
  readonly wasOpenedWithoutCitus?: boolean
  /** Present in a cluster. Runs between Holdfast's migrations and the service's, with their lock. */
  prepareCluster?(
    withLock: <T>(work: (tx: Transaction) => Promise<T>) => Promise<T>,
    migrations: readonly { readonly sql: string }[],
  ): Promise<void>
  close(): Promise<void>
}

/** What a transaction of the application's own SQL client needs in a cluster. It bypasses Holdfast's connections. */
export interface ClientAdapter {
  /** Runs before the application's first statement. @throws HF_CONFIG_INVALID if the cluster cannot run it. */
  setUp(
    transaction: Executor,
    settings: {
      readonly isolation: string
      readonly readOnly: boolean
      readonly lockTimeoutMs: number
      /** True if a function of the application has opened it, which may have changed settings. */
      readonly isFromFunction: boolean
    },
  ): Promise<void>
  /** Gives a server's error the SQLSTATE that one server would report. It changes the error. */
  normalizeError(error: unknown): void
}
