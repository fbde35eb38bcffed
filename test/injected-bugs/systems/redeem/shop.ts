/**
 * A shop in which members redeem points. It inserts the redemption first and then updates the
 * balance.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
pool.on('connect', (client) => client.on('error', () => undefined))
const app = express()
app.use(express.json())

app.post('/redemptions', async (request, response) => {
  const { member, points } = request.body
  const client = await pool.connect()
  try {
    await client.query('begin')
    const { rows } = await client.query(
      'insert into redemptions (member, points) values ($1, $2) returning id',
      [member, points],
    )
    // FOR UPDATE would deadlock with the lock that another insert's foreign key holds.
    const found = await client.query('select points from members where id = $1 for no key update', [
      member,
    ])
    const left = found.rows[0].points - points
    await client.query('update members set points = $2 where id = $1', [member, left])
    await client.query('commit')
    response.json(rows[0])
  } catch {
    await client.query('rollback').catch(() => undefined)
    response.sendStatus(500)
  } finally {
    client.release()
  }
})

app.listen(3000)
