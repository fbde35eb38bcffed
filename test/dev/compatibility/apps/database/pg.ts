/** A shop on `pg`. */
import { insertOrder, pool, transaction } from './pool.ts'
import { checkForFraud, HAS_BUG, serve, TABLES } from './shop.ts'

await serve(
  async () => pool.query(`select pg_advisory_xact_lock(1); ${TABLES}`),
  async (id) =>
    transaction(async (client) => {
      const { rows } = await client.query(`select * from stock ${HAS_BUG ? '' : 'for update'}`)
      await checkForFraud()
      if (await insertOrder(client, id))
        await client.query('update stock set available = $1', [rows[0].available - 1])
    }),
)
