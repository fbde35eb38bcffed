/**
 * Runs Kysely on a handler's transaction. Kysely compiles the statements, and Holdfast's executor
 * runs them.
 *
 * Invariants:
 *   kysely-uses-the-handler-executor: Every statement goes to the handler's executor. There is no second connection.
 *   kysely-transaction-throws: The builder's `transaction()` throws, because the handler already runs in a transaction.
 *   kysely-executes-before-returning: `execute` reaches the executor before it returns, so a later `defer` cannot
 *     overtake it.
 */
import {
  type Compilable,
  CompiledQuery,
  type DatabaseConnection,
  DefaultQueryExecutor,
  type Dialect,
  type Driver,
  Kysely,
  PostgresAdapter,
  PostgresIntrospector,
  PostgresQueryCompiler,
  type QueryResult,
  type RawBuilder,
} from 'kysely'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import {
  DATABASE_OPTIONS,
  type DatabaseDeclaration,
  type DatabaseOptions,
  type HandlerExecutor,
  type SqlExecutor,
} from '../../core/model/executor.ts'
import { assertDeferrable } from './deferrable.ts'

/** The `tx` of a handler that uses Kysely. */
export type KyselyTransaction<DB> = Kysely<DB> & {
  /** Queues a query or a `sql` template that has not been executed. See `HandlerExecutor.defer`. */
  defer(query: Compilable | RawBuilder<unknown>): void
}

/**
 * Declares a service database whose handlers use Kysely. `DB` is the type that describes its
 * tables.
 */
export function kysely<DB>(options: DatabaseOptions): DatabaseDeclaration<KyselyTransaction<DB>> {
  assertKnownOptions('kysely', options, DATABASE_OPTIONS)
  const wrapExecutor = (executor: HandlerExecutor): KyselyTransaction<DB> => {
    const builder = createBuilder<DB>(executor)
    const defer = (query: Compilable | RawBuilder<unknown>): void => {
      assertDeferrable(query, 'compile', "tx.defer(tx.deleteFrom('cart')) or tx.defer(sql`…`)")
      const { sql, parameters } = query.compile(builder)
      executor.defer(sql, parameters)
    }
    return Object.assign(builder, { defer })
  }
  return { ...options, wrapExecutor }
}

/** Creates a Kysely instance that runs its statements on `executor`. */
function createBuilder<DB>(executor: SqlExecutor): Kysely<DB> {
  const connection = new ExecutorConnection(executor)
  const driver = new ExecutorDriver(connection)
  const dialect: Dialect = {
    createAdapter: () => new PostgresAdapter(),
    createDriver: () => driver,
    createIntrospector: (db) => new PostgresIntrospector(db),
    createQueryCompiler: () => new PostgresQueryCompiler(),
  }
  // Kysely's own provider would first await the driver (kysely-executes-before-returning).
  const immediate = new DefaultQueryExecutor(
    dialect.createQueryCompiler(),
    dialect.createAdapter(),
    {
      provideConnection: (consumer) => consumer(connection),
    },
  )
  return new Kysely<DB>({ config: { dialect }, dialect, driver, executor: immediate })
}

class ExecutorDriver implements Driver {
  readonly #connection: DatabaseConnection

  constructor(connection: DatabaseConnection) {
    this.#connection = connection
  }

  async init(): Promise<void> {}
  async destroy(): Promise<void> {}
  async releaseConnection(): Promise<void> {}

  async acquireConnection(): Promise<DatabaseConnection> {
    return this.#connection
  }

  async beginTransaction(): Promise<void> {
    throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
      detail: 'a handler already runs in a transaction and cannot begin another',
      fix: 'Use `tx` directly. If the work must commit twice, split it into two handlers.',
    })
  }

  async commitTransaction(): Promise<void> {
    return this.beginTransaction()
  }

  async rollbackTransaction(): Promise<void> {
    return this.beginTransaction()
  }
}

class ExecutorConnection implements DatabaseConnection {
  readonly #executor: SqlExecutor

  constructor(executor: SqlExecutor) {
    this.#executor = executor
  }

  async executeQuery<R>({ sql, parameters }: CompiledQuery): Promise<QueryResult<R>> {
    const { rows, rowCount } = await this.#executor.query<R>(sql, parameters)
    return { rows, numAffectedRows: BigInt(rowCount) }
  }

  // oxlint-disable-next-line require-yield -- the interface requires a generator, and this one always throws.
  async *streamQuery<R>(): AsyncIterableIterator<QueryResult<R>> {
    throw new HoldfastError('HF_DB_STATEMENT_FAILED', {
      detail: 'streaming requires a cursor, which is not available in a handler',
      fix: 'Read the rows in pages, using `limit` and a sort key.',
    })
  }
}
