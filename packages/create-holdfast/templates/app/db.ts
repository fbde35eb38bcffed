import pg from 'pg'

export const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })
// Without a listener, `pg` ends the process when the database restarts.
pool.on('error', console.error)

/** The client with which routes and workflows open their transactions. */
export const db = pool

type Tx = pg.PoolClient
type Status = 'pending' | 'paid' | 'failed'

export async function insertOrder(tx: Tx, id: string, customer: string, product: string) {
  const text = 'insert into orders (id, customer, product) values ($1, $2, $3)'
  await tx.query(text, [id, customer, product])
}

export async function setStatus(tx: Tx, id: string, status: Status) {
  await tx.query('update orders set status = $2 where id = $1', [id, status])
}

export async function findOrder(id: string, customer: string) {
  const text = 'select product, status from orders where id = $1 and customer = $2'
  const { rows } = await db.query<{ product: string; status: Status }>(text, [id, customer])
  return rows[0]
}
