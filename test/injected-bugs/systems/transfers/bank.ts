/**
 * A bank that handles concurrent transfers in both directions between two accounts.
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
  // Lock the accounts in a fixed order, or two opposite transfers can deadlock.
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
