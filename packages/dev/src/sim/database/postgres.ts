/**
 * The interface to a synchronous, in-memory PostgreSQL.
 *
 * Invariants for implementations:
 *   simulated-values-match-pg: Values have the same types as in `pg`, and a failed statement's error has its SQLSTATE
 *     in `code`.
 *   database-follows-simulated-clock: Time comes from the global `Date`, `performance` and timers, looked up at each
 *     use, so the database follows the simulated clock. Randomness comes only from `seed`.
 *   restored-database-behaves-identically: After `restore`, the database behaves exactly as it did when the snapshot
 *     was taken.
 *   lock-wait-sets-a-timer: A statement that must wait for a lock first sets a timer of `LOCK_WAIT_MS`. With only one
 *     session, the lock could never be released, so the code that observes the timer calls `cancel`.
 */
import type { DiskCache, Rows, RowMode } from 'holdfast/internal'

/**
 * The delay of the timer that a statement sets when it starts to wait for a lock. No other timer is
 * this short.
 */
export const LOCK_WAIT_MS = 1

/** A complete message of the wire protocol, with one character for each byte. */
export type EncodedMessage = string

/** The arguments of NOTIFY. */
export interface Notification {
  readonly channel: string
  readonly payload: string
}

/** The effect of LISTEN or UNLISTEN. */
export type Subscription =
  | { readonly kind: 'listen' | 'unlisten'; readonly channel: string }
  | { readonly kind: 'unlistenAll' }

/** How to run a statement for a program's own driver, which decodes the result itself. */
export interface WireRequest {
  /** The OIDs of the parameters' types. Those that are missing or 0 are inferred. */
  readonly parameterTypes: readonly number[]
  /** 0 for text and 1 for binary: none, one for all columns, or one for each. */
  readonly resultFormats: readonly number[]
  /** If set, nothing is executed, and the result describes this statement. */
  readonly describes?: string
  readonly subscription?: Subscription | undefined
}

/** The result of a `WireRequest`. Each row is a DataRow message. */
export interface WireResult extends Rows<EncodedMessage> {
  /** The command tag, such as `INSERT 0 1`. It is absent if the statement has not been executed. */
  readonly tag?: string
  readonly parameterDescription?: EncodedMessage | undefined
  readonly rowDescription?: EncodedMessage | undefined
  /** The NoticeResponse and ParameterStatus messages. */
  readonly notices?: readonly EncodedMessage[]
  /** The calls of `pg_notify`, which have not been committed yet. */
  readonly notifications?: readonly Notification[]
}

/** An error from PostgreSQL. It has all fields of the ErrorResponse, named as in `pg`. */
export interface WireError extends Error {
  readonly code: string
  readonly position?: string
  readonly notices?: readonly EncodedMessage[]
  /** True if the statement of a `WireRequest` failed after it was parsed. */
  readonly isParsed?: boolean
}

/** The format of result rows. With a `WireRequest`, the result is a `WireResult`. */
export type ResultShape = RowMode | WireRequest

/** A database with a single session. */
export interface Postgres {
  /**
   * Runs one parameterized statement.
   *
   * @throws An error with the SQLSTATE in `code`.
   */
  query(
    text: string,
    params: readonly unknown[],
    shape?: ResultShape,
  ): Rows<Record<string, unknown>>
  /** Runs statements without parameters. */
  script(text: string): void
  /** Returns the committed notifications that the session has received since the last call. */
  takeNotifications(): readonly Notification[]
  /** Makes the extensions that a statement creates available. */
  provideExtensions(text: string): void
  /**
   * The libraries that `provideExtensions` had to load. Snapshots from before then can no longer be
   * restored.
   */
  readonly lateLibraries: readonly string[]
  /** True between BEGIN and the end of the transaction, even if it has failed. */
  readonly isInTransaction: boolean
  /**
   * Cancels the running statement with SQLSTATE 57014. The statement's own timer calls this during
   * execution.
   */
  cancel(): void
  /**
   * Sets the source of randomness for functions such as `random()` and `gen_random_uuid()`. Each
   * call of `bits` returns 32 bits.
   */
  seed(bits: () => number): void
  /**
   * Prepares as many of `statements` as possible and takes a snapshot. No transaction may be open.
   * The snapshot can be restored any number of times.
   */
  takeSnapshot(statements: readonly string[]): Promise<DatabaseSnapshot>
  restore(snapshot: DatabaseSnapshot): Promise<void>
  /** Absent if its snapshots cannot be moved to another process. */
  readonly portability?: Portability | undefined
}

/** Converts snapshots to and from plain data, relative to `base`, the snapshot of the empty database. */
export interface Portability {
  /** Returns a text that is equal for two instances if one can import what the other exports. */
  identify(base: DatabaseSnapshot): string
  /** Returns `undefined` if the snapshot depends on more than data. Call it right after taking it. */
  export(snapshot: DatabaseSnapshot, base: DatabaseSnapshot): unknown
  /** Restores what `export` returned, and returns its snapshot. */
  import(data: unknown, base: DatabaseSnapshot): Promise<DatabaseSnapshot>
}

/** A database snapshot. Only the instance that took it can restore it. */
export type DatabaseSnapshot = { readonly '~snapshot': true }

/** The options for opening a database. */
export interface OpenOptions {
  /** If false, snapshots do not depend on PGlite's internals but may be slower. */
  readonly isExact: boolean
  /** How to create the initial files. */
  readonly initdb: {
    /**
     * Runs `work` with virtual time and seeded randomness of its own. So a cached copy of the files
     * can be used, and the database is the same with and without one.
     */
    readonly runRepeatably: <T>(work: () => Promise<T>) => Promise<T>
    readonly cache: Pick<DiskCache, 'read' | 'write'>
  }
  /** The extension libraries to load. If it is `undefined`, no extension is available. */
  readonly libraries?: readonly string[] | undefined
}

/** Opens an empty database. */
export type OpenPostgres = (options: OpenOptions) => Promise<Postgres>

/** SQL text and its parameters. `params` is `undefined` for a script. */
export interface Query {
  readonly text: string
  readonly params: readonly unknown[] | undefined
  readonly shape?: ResultShape | undefined
}
