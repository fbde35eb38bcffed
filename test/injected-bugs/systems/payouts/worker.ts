/**
 * A job queue of payouts. Each instance stores new payouts and processes the next pending one.
 */
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool()
pool.on('connect', (client) => client.on('error', () => undefined))
const app = express()
app.use(express.json())

app.post('/payouts', async (request, response) => {
  const { id, account } = request.body
  await pool.query('insert into payouts (id, account) values ($1, $2) on conflict do nothing', [
    id,
    account,
  ])
  response.status(202).end()
})

/** Processes the next payout. Returns false if there is none. */
async function payOut(): Promise<boolean> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    const { rows } = await client.query(
      `select id, account from payouts where not done order by id limit 1 for update skip locked`,
    )
    const [next] = rows
    if (next !== undefined) {
      await client.query('update accounts set cents = cents + 100 where name = $1', [next.account])
      await client.query('update payouts set done = true where id = $1', [next.id])
    }
    await client.query('commit')
    return next !== undefined
  } catch (error) {
    await client.query('rollback').catch(() => undefined)
    throw error
  } finally {
    client.release()
  }
}

let isWorking = false
setInterval(() => {
  if (isWorking) return
  isWorking = true
  payOut()
    .catch((error) => console.error('payout failed', error))
    .finally(() => {
      isWorking = false
    })
}, 50)

app.listen(3000)
