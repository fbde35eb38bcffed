/**
 * An on-call schedule. Doctors leave and return, but the last doctor on call must stay.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
pool.on('connect', (client) => client.on('error', () => undefined))
const app = express()

app.post('/doctors/:name/leave', async (request, response) => {
  const client = await pool.connect()
  try {
    await client.query('begin isolation level serializable')
    const { rows } = await client.query('select name from doctors where is_on_call')
    const isLast = rows.length < 2
    if (!isLast) {
      const leave = 'update doctors set is_on_call = false where name = $1'
      await client.query(leave, [request.params.name])
    }
    await client.query('commit')
    response.sendStatus(isLast ? 409 : 200)
  } catch {
    await client.query('rollback').catch(() => undefined)
    response.sendStatus(500)
  } finally {
    client.release()
  }
})

app.post('/doctors/:name/return', async (request, response) => {
  try {
    const back = 'update doctors set is_on_call = true where name = $1'
    await pool.query(back, [request.params.name])
    response.sendStatus(200)
  } catch {
    response.sendStatus(500)
  }
})

app.listen(3000)
