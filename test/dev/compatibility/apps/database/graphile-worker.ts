/** A shop that ships its orders with Graphile Worker. It polls so rarely that it needs LISTEN. */
import { run } from 'graphile-worker'
import { insertOrder, pool, transaction } from './pool.ts'
import { DATABASE_URL, HAS_BUG, serve, TABLES } from './shop.ts'

await serve(
  async () => {
    await pool.query(TABLES)
    await run({
      connectionString: DATABASE_URL,
      concurrency: 2,
      pollInterval: 3_600_000,
      taskList: {
        ship: async (id) => void (await pool.query('insert into shipments values ($1)', [id])),
      },
    })
  },
  async (id) =>
    transaction(async (client) => {
      const isNew = await insertOrder(client, id)
      if (isNew || HAS_BUG)
        await client.query("select graphile_worker.add_job('ship', $1::json)", [id])
    }),
)
