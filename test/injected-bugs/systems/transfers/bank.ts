/**
 * Money goes both ways between two accounts, at the same time.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
pool.on('connect', (client) => client.on('error', () => undefined))
const app = express()
app.use(express.json())

app.post('/transfers', async (request, response) => {
  const { from, to } = request.body
  const changes = [
    [from, -1],
    [to, 1],
  ]
  // In one order, whichever way the money goes: otherwise two transfers wait for each other.
  changes.sort(([one], [other]) => (one < other ? -1 : 1))
  const client = await pool.connect()
  try {
    await client.query('begin')
    for (const change of changes) {
      await client.query('update accounts set cents = cents + $2 where id = $1', change)
    }
    await client.query('commit')
    response.end()
  } catch {
    await client.query('rollback').catch(() => undefined)
    response.sendStatus(500)
  } finally {
    client.release()
  }
})

app.listen(3000)
