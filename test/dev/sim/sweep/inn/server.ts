/** Each route of this application has a bug that the first version of the sweep missed. */
import express from 'express'
import { job, startWorker, workflow } from 'holdfast'
import pg from 'pg'
import { z } from 'zod'

const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'] })

/** The previous release has another name for this field of a job's input. */
const FIELD = process.env['FIELD'] ?? 'price'

// An earlier job can overtake a later one.
const publish = job({
  name: 'publish',
  run: async ({ input }) =>
    void (await fetch('https://portal.example/price', {
      method: 'PUT',
      body: String(Object(input)[FIELD]),
    })),
})

// A retry has another code than the one that the portal keeps.
const invite = job({
  name: 'invite',
  async run({ idempotencyKey }) {
    const headers = { 'idempotency-key': idempotencyKey }
    await fetch('https://portal.example/token', {
      method: 'POST',
      body: '{"grant_type":"client_credentials"}',
    })
    await fetch('https://portal.example/codes', {
      method: 'POST',
      headers,
      body: crypto.randomUUID(),
    })
  },
})

// A retry extends the listing again.
const renew = job({
  name: 'renew',
  run: async () =>
    void (await pool.query(`update rooms set listed_until = listed_until + interval '30 days'`)),
})

// An earlier status can replace a later one.
const mark = job({
  name: 'mark',
  run: async ({ input }) => void (await pool.query('update rooms set status = $1', [input])),
})

const book = workflow({
  name: 'book',
  input: z.string(),
  id: (id) => id,
  async run(w, id) {
    const checkout = await w.step('open', async () =>
      Object(await (await fetch('https://pay.example/sessions', { method: 'POST' })).json()),
    )
    await w.transaction(
      'save',
      async ({ tx }) =>
        void (await tx.query('update stays set checkout = $2 where id = $1', [id, checkout.id])),
    )
    // Nothing frees the room.
    await w.transaction(
      'assign',
      async ({ tx }) => void (await tx.query('update rooms set guest = $1', [id])),
    )
    await w.step('greet', () => {})
  },
  onCompensated: ({ tx, id }) => tx.query('delete from stays where id = $1', [id]),
})

const worker = await startWorker({ pool, jobs: [publish, invite, renew, mark], workflows: [book] })
const app = express().use(express.json())

app.put('/price', async (req, res) => {
  await pool.query('update rooms set price = $1', [req.body.price])
  await worker.jobs.enqueue(publish, { [FIELD]: req.body.price })
  res.end()
})

// Two guests can both pass the check.
app.post('/stays', (req, res) =>
  worker.respondOnce(res, { db: pool, caller: req.body.id }, async ({ tx }) => {
    if (req.body.locks) await tx.query('lock table rooms in access share mode')
    if ((await tx.query('select from stays')).rowCount) return { status: 409 }
    await tx.query('insert into stays values ($1)', [req.body.id])
    await worker.in(tx).workflows.start(book, req.body.id)
    return { status: 201 }
  }),
)

// The payment can arrive before its ID is saved.
app.post('/paid', async (req, res) => {
  await pool.query('update stays set is_paid = true where checkout = $1', [req.body.checkout])
  res.end()
})

app.listen(3000)
