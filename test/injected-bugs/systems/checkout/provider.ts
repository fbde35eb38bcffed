/**
 * A payment provider that records one payment per idempotency key and declines amounts above 1,000
 * cents.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
const app = express()
app.use(express.json())

app.put('/payments/:key', async (request, response) => {
  const { id, cents } = request.body
  if (cents > 1_000) {
    response.status(402).end()
    return
  }
  await pool.query(
    'insert into payments (key, order_id) values ($1, $2) on conflict (key) do nothing',
    [request.params.key, id],
  )
  response.status(201).end()
})

app.listen(3000)
