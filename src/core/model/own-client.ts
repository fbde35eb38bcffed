/**
 * The option `db`, with which a job, a workflow, a schedule or a subscription writes through the application's own SQL client (ADR 0123).
 */
import type { Dependency } from './dependency.ts'
import { invalidDeclaration } from './options.ts'

/**
 * A value of `db` that runs `work` in a new transaction of the application's own kind, and commits if that resolves.
 * A worker calls it once when it starts, without a tenant.
 *
 * Pass the transaction to `work`. Except with Prisma, TypeORM and Sequelize, also pass the client that has opened it.
 * On Citus, `set_config` does not reach the workers. See docs/reference/scaling.md for what to use instead.
 *
 * @example
 * declare const postgresJs: import('postgres').Sql
 * const db: TransactionFunction<import('postgres').TransactionSql> = (work, { tenant }) =>
 *   postgresJs.begin(async (tx) => {
 *     await tx`select set_config('app.tenant', ${tenant ?? ''}, true)`
 *     await work(tx, postgresJs)
 *   })
 */
export type TransactionFunction<Tx> = (
  work: (tx: Tx, client?: object) => Promise<void>,
  context: { readonly tenant: string | undefined },
) => PromiseLike<unknown>

/** Adds `db` to the options of a declaration. */
export interface ClientOption<Db> {
  /**
   * The application's Prisma client, TypeORM `DataSource`, Knex, Sequelize, Drizzle or Kysely instance, `pg.Pool` or
   * postgres.js client, or a `TransactionFunction`. It can also be a `dependency` that provides one of these, or a
   * function without parameters that returns one.
   *
   * It then opens every transaction of this declaration, and `tx` is its own transaction object. It must reach the
   * worker's database on the primary, with a role that may write Holdfast's tables, or the worker does not start. Using
   * the client itself inside a transaction throws HF_DB_OUTSIDE_TRANSACTION.
   *
   * @defaultValue `tx` runs SQL on one of Holdfast's connections
   */
  readonly db?: Db | TransactionFunction<unknown>
}

/** The transaction object of a library's root object. A method with overloads is matched by its last one. */
type TransactionOfClient<Db> = Db extends {
  $transaction(work: (tx: infer Prisma) => never): unknown
}
  ? Prisma
  : Db extends { createQueryRunner(): unknown; readonly manager: infer TypeOrm }
    ? TypeOrm
    : Db extends { getQueryInterface(): unknown; transaction(): Promise<infer Sequelize> }
      ? Sequelize
      : Db extends {
            withoutPlugins(): unknown
            transaction(): { execute(work: (tx: infer Kysely) => never): unknown }
          }
        ? Kysely
        : Db extends { begin(options: string, work: (tx: infer PostgresJs) => never): unknown }
          ? PostgresJs
          : Db extends {
                readonly totalCount: number
                connect(done: (error: never, client: infer Pg) => void): void
              }
            ? NonNullable<Pg>
            : Db extends { transaction(work: (tx: infer Other) => never): unknown }
              ? Other
              : Db extends () => unknown
                ? never
                : Db extends TransactionFunction<infer Own>
                  ? Own
                  : never

/** The type of `tx` for a value of the option `db`, or `Default` without one. */
export type TransactionOf<Db, Default = never> = [Db] extends [undefined]
  ? Default
  : [TransactionOfClient<Db>] extends [never]
    ? Db extends Dependency<infer Client>
      ? TransactionOfClient<Client>
      : Db extends () => infer Client
        ? TransactionOfClient<Awaited<Client>>
        : unknown
    : TransactionOfClient<Db>

/** Returns the value of `db`. A function keeps the application's client from being frozen with its declaration. */
export type ClientSource = () => unknown

/** @throws HF_DECLARATION_INVALID if `db` is present but is no object, as for a client that does not exist yet. */
export function toClientSource(
  where: string,
  options: ClientOption<unknown>,
): ClientSource | undefined {
  if (!('db' in options)) return undefined
  const { db } = options
  if (Object(db) !== db)
    throw invalidDeclaration(
      where,
      `db must be a SQL client, but its type is ${db === null ? 'null' : typeof db}. If the client is created later, pass a function that returns it`,
    )
  if ('wrapExecutor' in Object(db))
    throw invalidDeclaration(
      where,
      "db must be the application's own SQL client, and not a declared database such as sql()",
    )
  return () => db
}

/** Returns the value of `db` if it is a dependency. */
export function dependencyOf(source: ClientSource): Dependency | undefined {
  const db = source()
  // No client has a plain object with these members as its root.
  const isDependency =
    typeof db === 'object' &&
    ['name', 'create', 'close'].every((each) => Object.hasOwn(Object(db), each))
  return isDependency ? (db as Dependency) : undefined
}

/** The declarations of one worker that can have a `db`, or provide one. */
interface ClientUser {
  readonly dependencies: readonly Dependency[]
  readonly subscriptions: readonly {
    readonly event: { readonly contract: string; readonly name: string }
    readonly db?: ClientSource
  }[]
  readonly jobs: readonly {
    readonly name: string
    readonly workflow?: string
    readonly db?: ClientSource | undefined
  }[]
}

/** Returns the `db` of each declaration that has one, with the declaration's name. */
export function listClients({
  jobs,
  subscriptions,
}: ClientUser): readonly { readonly name: string; readonly source: ClientSource }[] {
  return [
    ...jobs.map(({ workflow, name, db }) => ({ name: workflow ?? name, db })),
    ...subscriptions.map(({ event, db }) => ({ name: `${event.contract}.${event.name}`, db })),
  ].flatMap(({ name, db }) => (db === undefined ? [] : { name, source: db }))
}

/** @throws HF_DECLARATION_INVALID if a `db` is a dependency that is not listed. */
export function assertClientsAreListed(where: string, user: ClientUser): void {
  for (const { name, source } of listClients(user)) {
    const needed = dependencyOf(source)
    if (needed !== undefined && !user.dependencies.some((each) => each.name === needed.name))
      throw invalidDeclaration(
        where,
        `'${name}' has the dependency '${needed.name}' as its \`db\`. Add that to \`dependencies\``,
      )
  }
}
