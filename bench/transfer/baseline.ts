/** The baseline of `transfer`: Fastify and `pg`, with hand-written idempotency and every statement prepared. */
import { fastify } from 'fastify'
import { Pool } from 'pg'
import { Pool as HttpPool } from 'undici'
import { inTransaction } from '../method/transaction.ts'
import { nextTransfer, POOL_SIZE, SCHEMA, type Transfer, transfer } from './workload.ts'

const CLAIM = 'insert into idempotency values ($1) on conflict do nothing'
const STORE = 'update idempotency set response = $2 where key = $1'
const LOAD = 'select response from idempotency where key = $1'

/** Starts the server and returns its port. It claims the key, does the work and stores the response. */
export async function startServer(url: string): Promise<number> {
  const pool = new Pool({ connectionString: url, max: POOL_SIZE, idleTimeoutMillis: 0 })
  await pool.query(`${SCHEMA} create table idempotency (key text primary key, response jsonb)`)
  const integer = { type: 'integer' }
  const properties = { id: { type: 'string' }, source: integer, target: integer, cents: integer }
  const body = { type: 'object', required: Object.keys(properties), properties }
  const app = fastify()
  app.post<{ Body: Transfer }>('/transfer', { schema: { body } }, ({ body: input }) =>
    inTransaction(pool, async (client) => {
      const query = (text: string, values: unknown[]) =>
        client.query({ name: text.slice(0, 63), text, values })
      const { rowCount } = await query(CLAIM, [input.id])
      if (rowCount === 0) return (await query(LOAD, [input.id])).rows[0].response
      const response = await transfer(query, query, input)
      await query(STORE, [input.id, response])
      return response
    }),
  )
  return Number(new URL(await app.listen({ port: 0, host: '127.0.0.1' })).port)
}

/** Returns a function that makes one transfer. */
export function createCall(port: string): () => Promise<unknown> {
  const pool = new HttpPool(`http://127.0.0.1:${port}`)
  const headers = { 'content-type': 'application/json' }
  return async () => {
    const body = JSON.stringify(nextTransfer())
    const response = await pool.request({ method: 'POST', path: '/transfer', headers, body })
    if (response.statusCode !== 200) throw new Error(await response.body.text())
    return response.body.json()
  }
}
