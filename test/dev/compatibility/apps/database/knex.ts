/** A shop on Knex. */
import createKnex, { type Knex } from 'knex'
import { checkForFraud, DATABASE_URL, HAS_BUG, serve } from './shop.ts'

const knex = createKnex({ client: 'pg', connection: DATABASE_URL })

const migration: Knex.Migration = {
  async up(db) {
    await db.schema
      .createTable('orders', (table) => void table.integer('id').primary())
      .createTable('stock', (table) => {
        table.text('sku').primary()
        table.integer('available').notNullable()
      })
    await db('stock').insert({ sku: 'mug', available: 100 })
  },
  down: async (db) => db.schema.dropTable('stock').dropTable('orders'),
}

const migrationSource: Knex.MigrationSource<string> = {
  getMigrations: async () => ['shop'],
  getMigrationName: (name) => name,
  getMigration: async () => migration,
}

await serve(
  async () => knex.migrate.latest({ migrationSource }),
  async (id) =>
    knex.transaction(async (tx) => {
      const read = tx('stock').first()
      const { available } = await (HAS_BUG ? read : read.forUpdate())
      await checkForFraud()
      const inserted = await tx('orders').insert({ id }, ['id']).onConflict().ignore()
      if (inserted.length === 1) await tx('stock').update({ available: available - 1 })
    }),
)
