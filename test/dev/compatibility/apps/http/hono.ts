/** A ledger on Hono. */
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { charge } from './ledger.ts'

const app = new Hono().post('/charges', async (c) => {
  const { order } = await c.req.json<{ order: number }>()
  await charge(order, c.req.header('idempotency-key'))
  return c.json({ charged: true }, 201)
})

serve({ fetch: app.fetch, port: 3000 })
