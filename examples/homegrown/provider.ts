/**
 * A fake payment provider. It charges once per `Idempotency-Key`, and on every request that has no
 * key.
 */
import { randomUUID } from 'node:crypto'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })

const server = createServer((request, response) => void handleRequest(request, response))

async function handleRequest(request: IncomingMessage, response: ServerResponse): Promise<void> {
  // A DNS fault can misroute a request for another service here. It must not create a charge.
  if (request.url !== '/charges') return void response.writeHead(404).end()
  try {
    const receipt = await charge(request)
    response.setHeader('content-type', 'application/json')
    response.end(JSON.stringify({ receipt }))
  } catch {
    response.statusCode = 503
    response.end()
  }
}

async function charge(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  for await (const chunk of request) chunks.push(chunk)
  const { orderId, cents } = JSON.parse(Buffer.concat(chunks).toString())
  await pool.query(
    `insert into charges (receipt, idempotency_key, order_id, cents) values ($1, $2, $3, $4)
     on conflict (idempotency_key) do nothing`,
    [randomUUID(), request.headers['idempotency-key'] ?? null, orderId, cents],
  )
  const { rows } = await pool.query(
    'select receipt from charges where order_id = $1 order by receipt limit 1',
    [orderId],
  )
  return rows[0].receipt
}

server.listen(Number(process.env['PORT'] ?? 3002))
