/** Charges each order in a job of the library that `QUEUE` names. The variable BUG plants a mistake. */
import express from 'express'
import pg from 'pg'

type Send = (id: string) => Promise<unknown>

const { QUEUE: name = '', BUG: bug, DATABASE_URL: connectionString } = process.env
const library = await import(name)
const pool = new pg.Pool().on('error', () => {})

async function charge(id: string): Promise<void> {
  const { rowCount } = await pool.query('select from orders where id = $1', [id])
  if (rowCount === 0 && bug === 'skips-missing-order') return
  if (rowCount === 0) throw new Error('The order does not exist yet.')
  if (bug === 'always-throws') throw new Error('The card is missing.')
  const headers = bug === 'no-key' ? {} : { 'idempotency-key': id }
  const { ok } = await fetch('https://bank.example/charges', { method: 'POST', headers })
  if (!ok) throw new Error('The bank has failed.')
}

async function startPgBoss(): Promise<Send> {
  const boss = new (library.PgBoss ?? library.default)({ connectionString, schema: 'background' })
  await boss.on('error', () => {}).start()
  await boss.createQueue('charge', { retryLimit: 1_000, retryDelay: 2 })
  await boss.work('charge', async ([job]: { id: string }[]) => charge(job?.id ?? ''))
  await boss.createQueue('report')
  await boss.work('report', async () => fetch('https://bank.example/reports'))
  if (process.env['CRON'] !== undefined) await boss.schedule('report', process.env['CRON'])
  return async (id) => boss.send('charge', {}, { id })
}

async function startGraphileWorker(): Promise<Send> {
  const taskList = { charge: async ({ id }: { id: string }) => charge(id) }
  const runner = await library.run({ connectionString, taskList, noHandleSignals: true })
  return async (id) => runner.addJob('charge', { id }, { jobKey: id })
}

await pool.query('create table if not exists orders (id uuid primary key)')
const send = await (name.startsWith('pg-boss') ? startPgBoss() : startGraphileWorker())

express()
  .put('/orders/:id', async (req, res) => {
    await send(req.params.id)
    await pool.query('insert into orders values ($1) on conflict do nothing', [req.params.id])
    res.json({})
  })
  .listen(3000)
