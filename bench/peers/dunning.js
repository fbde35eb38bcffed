// The DBOS program of docs/library/comparison.md.
import { DBOS } from '@dbos-inc/dbos-sdk'
import express from 'express'
import pg from 'pg'

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })

const dunning = DBOS.registerWorkflow(
  async (id) => {
    for (const days of [1, 3, 7]) {
      await DBOS.runStep(() => sendReminder(id, [id, days].join(':')), { retriesAllowed: true })
      if (await DBOS.recv('paid', days * 86_400)) return
    }
    await DBOS.runStep(async () => {
      await pool.query('update invoices set is_suspended = true where id = $1', [id])
    })
  },
  { name: 'dunning' },
)

DBOS.setConfig({ name: 'billing', systemDatabaseUrl: process.env.DATABASE_URL })
await DBOS.launch()

const app = express()
app.post('/invoices/:id/overdue', async ({ params: { id } }, res) => {
  await DBOS.startWorkflow(dunning, { workflowID: id })(id)
  res.end()
})
app.post('/invoices/:id/paid', async ({ params: { id } }, res) => {
  await DBOS.send(id, {}, 'paid')
  res.end()
})
app.listen(3000)

async function sendReminder(id, idempotencyKey) {
  console.log(id, idempotencyKey)
}
