/**
 * The interface through which a handler runs SQL statements in its transaction.
 *
 * The interface is structural, so that any SQL client can implement it without the core importing
 * that client. A service can wrap it in its own query builder.
 */
import { assertKnownOptions } from './options.ts'

/**
 * The result of one statement. `rowCount` is the number of affected rows, even if none are
 * returned.
 */
export interface Rows<Row> {
  readonly rows: Row[]
  readonly rowCount: number
}

/**
 * The format of result rows. `'object'` keys the values by column name. The other two are for query builders that
 * parse values themselves, and leave timestamps in PostgreSQL's text format. `'array'` lists the values in column order.
 */
export type RowMode = 'object' | 'array' | 'unparsed-object'

/**
 * Runs one parameterized statement. The placeholders are `$1`, `$2` and so on. Pass JSON values as
 * strings.
 */
export interface SqlExecutor {
  /** For Holdfast's own use: the name by which statements refer to its schema, if that is known. */
  readonly '~schema'?: string | undefined
  query<Row = Record<string, unknown>>(
    text: string,
    params?: readonly unknown[],
    rowMode?: RowMode,
  ): Promise<Rows<Row>>
}

/**
 * The `tx` of a handler. Statements that are started together, as in `Promise.all`, share one round
 * trip and run in the order in which they were started.
 */
export interface HandlerExecutor extends SqlExecutor {
  /**
   * Queues a write whose result the handler does not need. It is sent in order with the next
   * statement, or with COMMIT, so it costs no round trip. Its parameters are copied at once.
   *
   * Its error cannot be caught: it fails the transaction, and names the line that called `defer`.
   * If `NODE_ENV` is `production`, it names the SQL instead.
   * It may never run if the handler throws or returns a business error.
   *
   * @throws HF_DB_STATEMENT_FAILED if 10,000 statements are queued, or HF_DB_OUTSIDE_TRANSACTION if
   *   the transaction has ended (effect none).
   */
  defer(text: string, params?: readonly unknown[]): void
}

/**
 * The isolation level of a service's transactions.
 *
 * With `read committed`, another transaction can commit between a handler's read and its write. A
 * handler that makes a decision from what it has read must lock those rows, or decide and write in
 * one statement.
 *
 * With `serializable`, handlers behave as if they ran one at a time. If two transactions conflict,
 * PostgreSQL aborts one of them and the service retries it.
 *
 * @see Ports & Grittner, Serializable Snapshot Isolation in PostgreSQL, VLDB 2012; ADR 0019
 */
export type TransactionIsolation = 'read committed' | 'serializable'

/**
 * What a commit must survive before Holdfast acknowledges it.
 *
 * With `server`, a commit is as durable as the server's configuration makes it, and nothing is
 * verified.
 *
 * With `quorum`, a commit is acknowledged only after the server's synchronous standbys have flushed
 * it. A service does not start on a server that has no `synchronous_standby_names`. While the quorum
 * is missing, writes fail with HF_DB_NO_QUORUM and reads continue. An embedded database has no
 * standbys, so it is accepted only outside production.
 *
 * @see docs/services/postgres.md; ADR 0053
 */
export type Durability = 'server' | 'quorum'

/** The database options of a service, which are the same for every SQL client. */
export interface DatabaseOptions {
  /**
   * The folder of migrations: `NNNN_name.sql` files, or the output of drizzle-kit or Prisma. A string is a path from
   * the working directory. If the folder has a subfolder with the service's name, that is used instead. With
   * `migratedBy: 'external'`, it can also be one SQL file with the whole schema.
   *
   * @defaultValue none
   */
  readonly migrations?: URL | string | undefined
  /**
   * The schema of the service's tables in the database of `DATABASE_URL`. With `'public'`, the service uses that URL
   * as it is, and so has the same tables as an existing application and as `startWorker`.
   *
   * @defaultValue the service's name in snake case
   */
  readonly schemaName?: string
  /**
   * With `'external'`, another tool migrates the service's tables on a PostgreSQL server, and
   * Holdfast migrates only its own. `migrations` then applies only to the embedded database and in
   * the simulator.
   *
   * @defaultValue 'holdfast'
   */
  readonly migratedBy?: 'holdfast' | 'external'
  /** The isolation level of every handler's transaction. @defaultValue 'read committed' */
  readonly isolation?: TransactionIsolation
  /** What a commit must survive before it is acknowledged. @defaultValue 'server' */
  readonly durability?: Durability
}

/** The property names of `DatabaseOptions`. */
export const DATABASE_OPTIONS: readonly string[] = [
  'migrations',
  'schemaName',
  'migratedBy',
  'isolation',
  'durability',
]

/** How a database is sharded. The core only asks whether it is, so the extension declares the members. */
export interface DatabaseSharding {}

/**
 * A service's database: the location of its migrations and the SQL client that its handlers use.
 */
export interface DatabaseDeclaration<Tx = unknown> extends DatabaseOptions {
  /** Present if the database is declared with `sharded`. */
  readonly sharding?: DatabaseSharding
  /** Present if the database is declared with `distributed`, from `holdfast/citus`. */
  readonly '~distribution'?: object
  /** Wraps a transaction in the SQL client that handlers receive as `tx`. */
  readonly wrapExecutor: (executor: HandlerExecutor) => Tx
}

/** Declares a database that handlers access with plain SQL. Their `tx` is a `HandlerExecutor`. */
export function sql(options: DatabaseOptions = {}): DatabaseDeclaration<HandlerExecutor> {
  assertKnownOptions('sql', options, DATABASE_OPTIONS)
  return { ...options, wrapExecutor: (executor) => executor }
}

/** Returns the schema that a service has in the database of `DATABASE_URL`. */
export function schemaNameOf({ name, db }: { name: string; db: DatabaseOptions }): string {
  return db.schemaName ?? name.replaceAll(/[A-Z]/g, '_$&').toLowerCase().slice(0, 40)
}
