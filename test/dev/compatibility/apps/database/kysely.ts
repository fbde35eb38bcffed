/** A shop on Kysely. */
import { Kysely, PostgresDialect, sql } from 'kysely'
import { Migrator } from 'kysely/migration'
import { pool } from './pool.ts'
import { checkForFraud, HAS_BUG, serve, TABLES } from './shop.ts'

interface Tables {
  readonly orders: { readonly id: number }
  readonly stock: { readonly sku: string; readonly available: number }
}

const db = new Kysely<Tables>({ dialect: new PostgresDialect({ pool }) })

const up = async (tx: Kysely<unknown>): Promise<void> => void (await sql.raw(TABLES).execute(tx))
const migrator = new Migrator({ db, provider: { getMigrations: async () => ({ shop: { up } }) } })

await serve(
  async () => {
    const { error } = await migrator.migrateToLatest()
    if (error instanceof Error) throw error
  },
  async (id) =>
    db.transaction().execute(async (tx) => {
      const read = tx.selectFrom('stock').selectAll()
      const { available } = await (HAS_BUG ? read : read.forUpdate()).executeTakeFirstOrThrow()
      await checkForFraud()
      const { numInsertedOrUpdatedRows: count } = await tx
        .insertInto('orders')
        .values({ id })
        .onConflict((conflict) => conflict.doNothing())
        .executeTakeFirstOrThrow()
      if (count === 1n)
        await tx
          .updateTable('stock')
          .set({ available: available - 1 })
          .execute()
    }),
)
