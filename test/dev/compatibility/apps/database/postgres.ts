/** A shop on postgres.js. */
import postgres from 'postgres'
import { checkForFraud, DATABASE_URL, HAS_BUG, serve, TABLES } from './shop.ts'

const sql = postgres(DATABASE_URL, { ssl: 'require' })

await serve(
  async () => sql.unsafe(TABLES),
  async (id) =>
    sql.begin(async (tx) => {
      const [stock] = await tx`select * from stock ${HAS_BUG ? tx`` : tx`for update`}`
      await checkForFraud()
      const { count } = await tx`insert into orders ${tx({ id })} on conflict do nothing`
      if (count === 1) await tx`update stock set available = ${stock?.['available'] - 1}`
    }),
)
