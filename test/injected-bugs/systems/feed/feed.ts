/**
 * A feed of numbered entries. A reader follows it by requesting the entries after the last number
 * it has seen.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
pool.on('connect', (client) => client.on('error', () => undefined))
const app = express()
app.use(express.json())

app.post('/entries', async (request, response) => {
  const client = await pool.connect()
  try {
    await client.query('begin')
    await client.query('lock table entries in exclusive mode')
    await client.query('insert into entries (id) values ($1) on conflict do nothing', [
      request.body.id,
    ])
    await client.query('update totals set entries = (select count(*) from entries)')
    await client.query('commit')
    response.status(204).end()
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    console.error('write failed', error)
    response.status(500).end()
  } finally {
    client.release()
  }
})

app.get('/entries', async (request, response) => {
  const { rows } = await pool.query(
    'select number::int, id from entries where number > $1 order by number limit 50',
    [request.query['after']],
  )
  response.json(rows)
})

app.listen(3000)
