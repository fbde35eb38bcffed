import express from 'express'
import { connect } from 'holdfast'
import { createConsole } from 'holdfast/console'
import { z } from 'zod'
import { db, findOrder, insertOrder, pool } from './db.ts'
import { checkout } from './jobs.ts'
import { findCustomer, findStaff } from './login.ts'

const CENTS = { mug: 1_200, sofa: 90_000 }
const NewOrder = z.object({ product: z.enum(['mug', 'sofa']) })

const holdfast = connect({ pool })

// With any other `env`, Express sends the stack of an error to the client.
export const app = express().set('env', 'production')

app.use('/console', createConsole({ pool, user: findStaff }).node)

// Every route below needs a customer.
app.use((req, res, next) => {
  res.locals['customer'] = findCustomer(req)
  return res.locals['customer'] ? next() : res.sendStatus(401)
})
app.use(express.json())

// The order, its workflow and the response commit together. A request that repeats its
// `Idempotency-Key` gets the first response, and creates nothing.
app.post('/orders', (req, res) => {
  const customer: string = res.locals['customer']
  return holdfast.respondOnce(res, { db, caller: customer, requireKey: true }, async ({ tx }) => {
    const { data, error } = NewOrder.safeParse(req.body)
    if (error) return { status: 400, body: { error: z.prettifyError(error) } }
    const id = crypto.randomUUID()
    await insertOrder(tx, id, customer, data.product)
    await holdfast.in(tx).workflows.start(checkout, { id, customer, cents: CENTS[data.product] })
    return { status: 202, body: { id } }
  })
})

app.get('/orders/:id', async (req, res) => {
  const { data: id } = z.uuid().safeParse(req.params.id)
  const order = id && (await findOrder(id, res.locals['customer']))
  return order ? res.json(order) : res.sendStatus(404)
})
