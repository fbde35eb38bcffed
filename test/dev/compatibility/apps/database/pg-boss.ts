/** A shop that ships its orders with pg-boss. */
import { PgBoss } from 'pg-boss'
import { insertOrder, pool, transaction } from './pool.ts'
import { DATABASE_URL, HAS_BUG, serve, TABLES } from './shop.ts'

const boss = new PgBoss(DATABASE_URL)
boss.on('error', console.error)

await serve(
  async () => {
    await pool.query(TABLES)
    await boss.start()
    await boss.createQueue('ship')
    await boss.work<{ id: number }>('ship', { batchSize: 10 }, async (jobs) => {
      const ids = jobs.map(({ data }) => data.id)
      await pool.query('insert into shipments select unnest($1::int[])', [ids])
    })
  },
  async (id) =>
    transaction(async (client) => {
      const isNew = await insertOrder(client, id)
      const executeSql = async (text: string, values?: unknown[]) => client.query(text, values)
      if (isNew || HAS_BUG) await boss.send('ship', { id }, { db: { executeSql } })
    }),
)
