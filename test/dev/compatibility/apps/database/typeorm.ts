/** A shop on TypeORM, which creates the extensions that its column types need. */
import { DataSource, EntitySchema } from 'typeorm'
import { checkForFraud, HAS_BUG, serve } from './shop.ts'

const Order = new EntitySchema<{ id: number; reference: string }>({
  name: 'orders',
  columns: {
    id: { type: 'integer', primary: true },
    reference: { type: 'uuid', generated: 'uuid' },
  },
})

const Stock = new EntitySchema<{ sku: string; available: number }>({
  name: 'stock',
  columns: { sku: { type: 'citext', primary: true }, available: { type: 'integer' } },
})

const source = new DataSource({
  type: 'postgres',
  host: 'localhost',
  port: 5432,
  username: 'root',
  password: 'secret',
  database: 'api',
  entities: [Order, Stock],
  synchronize: true,
})

await serve(
  async () => {
    if (!source.isInitialized) await source.initialize()
    await source.query("insert into stock values ('MUG', 100) on conflict do nothing")
  },
  async (id) =>
    source.transaction(async (manager) => {
      const { available } = await manager.findOneOrFail(Stock, {
        where: { sku: 'mug' },
        ...(!HAS_BUG && { lock: { mode: 'pessimistic_write' } }),
      })
      await checkForFraud()
      if (await manager.existsBy(Order, { id })) return
      await manager.insert(Order, { id })
      await manager.update(Stock, { sku: 'mug' }, { available: available - 1 })
    }),
)
