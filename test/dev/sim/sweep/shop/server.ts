/** An application with Holdfast inside. The variable BUG plants one mistake in it. */
import express from 'express'
import { connect, job, startWorker, workflow } from 'holdfast'
import pg from 'pg'
import { z } from 'zod'

const has = (bug: string): boolean => process.env['BUG'] === bug
const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] }).on('error', () => {})
const holdfast = connect({ pool })

async function post(url: string, body: object, key?: string): Promise<{ id: string }> {
  const headers = key === undefined ? {} : { 'idempotency-key': key }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
  if (!response.ok && !has('ignores-status')) throw new Error(`${url}: ${response.status}`)
  return Object(await response.json())
}

async function inTransaction<T>(work: (client: pg.PoolClient) => Promise<T>): Promise<T> {
  const client = await pool.connect()
  try {
    await client.query('begin')
    const result = await work(client)
    await client.query('commit')
    return result
  } finally {
    client.release(true)
  }
}

const reward = job({
  name: 'reward',
  input: z.object({ id: z.string(), sku: z.string() }),
  async run({ input: { id, sku }, idempotencyKey, complete }) {
    await post('https://mail.example/send', { id }, has('shared-key') ? sku : idempotencyKey)
    const { rows } = await pool.query('select points from items where sku = $1', [sku])
    const points = has('lost-update') ? rows[0].points : 'points'
    return complete(async ({ tx }) => {
      await tx.query(`update items set points = ${points} + 1 where sku = $1`, [sku])
    })
  },
})

const checkout = workflow({
  name: 'checkout',
  input: z.object({ id: z.int(), sku: z.string() }),
  id: ({ id }) => String(id),
  events: { confirmed: z.object({}) },
  async run(w, { id }) {
    const event = await w.wait('confirmation', 'confirmed', { timeout: '2d' })
    const hasExpired = await w.transaction('close', async ({ tx }) => {
      const expire = `update orders set status = 'expired' where id = $1 and status = 'open'`
      return (await tx.query(expire, [id])).rowCount === 1
    })
    if (has('trusts-timeout') ? !event : hasExpired) w.abort('expired')
    const charge = await w.step(
      'charge',
      ({ idempotencyKey }) =>
        post(
          'https://bank.example/charges',
          { order: id },
          has('no-key') ? undefined : idempotencyKey,
        ),
      has('no-pivot') ? {} : { pivot: true },
    )
    await w.transaction('finish', async ({ tx }) => {
      await tx.query(`update orders set status = 'paid', charge = $2 where id = $1`, [
        id,
        charge.id,
      ])
    })
  },
  async onCompensated({ tx, input: { id, sku } }) {
    await tx.query(`update orders set status = 'expired' where id = $1`, [id])
    if (!has('keeps-stock'))
      await tx.query('update items set stock = stock + 1 where sku = $1', [sku])
  },
})

await startWorker({ pool, jobs: [reward], workflows: [checkout] })

const knownTokens = new Set<string>()
const app = express().use(express.json())

app.post('/sign-in', async (_req, res) => {
  const token = crypto.randomUUID()
  knownTokens.add(token)
  await pool.query('insert into sessions values ($1)', [token])
  res.cookie('session', token).json({})
})

app.use('/orders', async (req, res, next) => {
  const token = req.get('cookie')?.replace('session=', '') ?? ''
  const { rowCount } = await pool.query('select from sessions where token = $1', [token])
  return (has('memory') ? knownTokens.has(token) : rowCount) ? next() : res.sendStatus(401)
})

app.post('/orders', async (req, res) => {
  const [key, sku] = [req.get('idempotency-key'), req.body.sku]
  const order = await inTransaction(async (tx) => {
    const lock = has('oversells') ? '' : 'for update'
    const { rows: items } = await tx.query(`select stock from items where sku = $1 ${lock}`, [sku])
    const { rows: known } = await tx.query('select id from orders where key = $1', [key])
    if (known.length > 0 || items[0].stock === 0) return known[0]
    await tx.query('update items set stock = stock - 1 where sku = $1', [sku])
    const insert = 'insert into orders (key, sku, code) values ($1, $2, $3) returning id'
    const { rows } = await tx.query(insert, [key, sku, Math.floor(Math.random() * 10_000)])
    await holdfast.in(tx).workflows.start(checkout, { id: rows[0].id, sku })
    return rows[0]
  })
  res.status(order ? 201 : 409).json(order ?? {})
})

app.post('/orders/:id/confirm', async (req, res) => {
  const isConfirmed = await inTransaction(async (tx) => {
    const guard = has('no-guard') ? '' : `and status = 'open'`
    const confirm = `update orders set status = 'confirmed' where id = $1 ${guard}`
    const { rowCount } = await tx.query(confirm, [req.params.id])
    if (rowCount) await holdfast.in(tx).workflows.send(checkout, req.params.id, 'confirmed', {})
    return rowCount
  })
  res.sendStatus(isConfirmed ? 204 : 409)
})

app.put('/reviews/:id', async (req, res) => {
  const input = { id: req.params.id, sku: req.body.sku }
  const photo = crypto.randomUUID()
  const { ok } = await fetch(`https://files.example/${photo}`, { method: 'PUT', body: input.id })
  if (!ok) throw new Error('The photo was not stored.')
  const isNew = await inTransaction(async (tx) => {
    const insert = 'insert into reviews values ($1, $2, $3) on conflict do nothing'
    const { rowCount } = await tx.query(insert, [input.id, input.sku, photo])
    if (rowCount && !has('dual-write')) await holdfast.in(tx).jobs.enqueue(reward, input)
    return rowCount
  })
  if (isNew && has('dual-write')) await holdfast.jobs.enqueue(reward, input)
  if (isNew) post('https://stats.example/events', input).catch(() => {})
  res.sendStatus(204)
})

app.listen(3000)
