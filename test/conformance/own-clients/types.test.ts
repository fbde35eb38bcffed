/** The type of `tx` for each form of `db`, and the declarations that are refused. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NodePgDatabase } from 'drizzle-orm/node-postgres'
import {
  type Dependency,
  dependency,
  type HandlerExecutor,
  job,
  schedule,
  type TransactionFunction,
  type TransactionOf,
  workflow,
} from 'holdfast'
import { contract, service, sql } from 'holdfast/services'
import type { Knex } from 'knex'
import type { Kysely, Transaction as KyselyTransaction } from 'kysely'
import { Pool, type PoolClient } from 'pg'
import type { Sql, TransactionSql } from 'postgres'
import type postgres4 from 'postgres-4'
import type { Sequelize, Transaction as SequelizeTransaction } from 'sequelize'
import type { DataSource, EntityManager } from 'typeorm'

type Tables = { orders: { id: string } }
type IsSame<A, B> = 0 extends 1 & A ? false : [A, B] extends [B, A] ? true : false
type DrizzleTransaction = Parameters<Parameters<NodePgDatabase['transaction']>[0]>[0]

/** The shape of a generated client, whose first overload takes an array. */
interface Prisma {
  readonly order: 'model'
  $connect(): Promise<void>
  $transaction(all: Promise<unknown>[], options?: object): Promise<unknown[]>
  $transaction<R>(work: (tx: Omit<Prisma, '$connect'>) => Promise<R>, options?: object): Promise<R>
}

export const TYPES: [
  IsSame<TransactionOf<Prisma>, Omit<Prisma, '$connect'>>,
  IsSame<TransactionOf<DataSource>, EntityManager>,
  IsSame<TransactionOf<Knex>, Knex.Transaction>,
  IsSame<TransactionOf<Sequelize>, SequelizeTransaction>,
  IsSame<TransactionOf<NodePgDatabase>, DrizzleTransaction>,
  IsSame<TransactionOf<Kysely<Tables>>, KyselyTransaction<Tables>>,
  IsSame<TransactionOf<Pool>, PoolClient>,
  IsSame<TransactionOf<Sql>, TransactionSql>,
  IsSame<TransactionOf<postgres4.Sql>, postgres4.TransactionSql>,
  IsSame<TransactionOf<() => Promise<DataSource>>, EntityManager>,
  IsSame<TransactionOf<TransactionFunction<PoolClient>>, PoolClient>,
  IsSame<TransactionOf<() => TransactionFunction<PoolClient>>, PoolClient>,
  IsSame<TransactionOf<Dependency<TransactionFunction<PoolClient>>>, PoolClient>,
] = [true, true, true, true, true, true, true, true, true, true, true, true, true]

const pool = dependency('pool', () => new Pool())
const usePool = (tx: PoolClient): void => void tx
const shop = contract('shop', {})
const INVALID = { code: 'HF_DECLARATION_INVALID' }

const credit = job({
  name: 'credit',
  db: pool,
  run: ({ complete }) => complete(({ tx }) => usePool(tx)),
  onFailed: ({ tx }) => usePool(tx),
})

const inTransaction: TransactionFunction<PoolClient> = () => assert.fail()
const useManager = (tx: EntityManager): void => void tx

export const DECLARATIONS: readonly unknown[] = [
  job({ name: 'function', db: inTransaction, run: ({ read }) => read(usePool) }),
  // @ts-expect-error -- The function determines the type of `tx`.
  job({ name: 'function', db: inTransaction, run: ({ read }) => read(useManager) }),
  job({ name: 'plain', run: ({ read }) => read((tx: HandlerExecutor) => tx) }),
  job(shop, sql(), { name: 'own', db: () => new Pool(), run: ({ read }) => read(usePool) }),
  workflow({
    name: 'trial',
    db: pool,
    id: () => 'a',
    run: (w) =>
      w.transaction('a', ({ tx }) => usePool(tx), { compensate: ({ tx }) => usePool(tx) }),
    onCompensated: ({ tx }) => usePool(tx),
  }),
  schedule({ name: 'purge', db: pool, cron: '@daily', run: ({ tx }) => usePool(tx) }),
  // @ts-expect-error -- Without `db`, `tx` is not a client of the pool.
  schedule({ name: 'purge', cron: '@daily', run: ({ tx }) => usePool(tx) }),
]

const declare = (db: unknown) => () => job({ name: 'a', db, run: () => {} })

test('a `db` that does not exist yet, or is the database of a service, is refused', () => {
  assert.throws(declare(undefined), { ...INVALID, detail: /pass a function that returns it/ })
  assert.throws(declare(sql()), { ...INVALID, detail: /not a declared database/ })
})

test("a service refuses `db` if it needs Holdfast's connections, or lacks the dependency", () => {
  const options = { handlers: {}, jobs: [credit], dependencies: [pool] }

  assert.doesNotThrow(() => service(shop, sql(), options))
  assert.throws(() => service(shop, sql({ durability: 'quorum' }), options), {
    ...INVALID,
    detail: /'credit' has the option `db`.*quorum/,
  })
  assert.throws(() => service(shop, sql(), { ...options, dependencies: [] }), {
    ...INVALID,
    detail: /Add that to `dependencies`/,
  })
})

test('a declaration does not freeze its client', () => {
  const db = { state: {} }

  job({ name: 'a', db, run: () => {} })

  assert.equal(Object.isFrozen(db), false)
})
