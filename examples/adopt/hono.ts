/**
 * The shop's routes in Hono. On Node.js, serve them with a Fetch API adapter such as
 * `@hono/node-server`.
 */
import { Hono } from 'hono'
import { toResponse } from './response.ts'
import type { Shipment, Shipping } from './shipping.ts'

export function honoShop(shipping: Shipping): Hono {
  const app = new Hono()

  app.get('/shipping/:postcode', async (context) => {
    const { signal } = context.req.raw
    const grams = Number(context.req.query('grams'))
    const { status, body } = await toResponse(
      shipping.price(context.req.param('postcode'), grams, signal),
    )
    return Response.json(body, { status })
  })

  app.post('/orders/:orderId/parcel', async (context) => {
    const sent = await context.req.json<Omit<Shipment, 'orderId'>>()
    const shipment = { ...sent, orderId: context.req.param('orderId') }
    const { status, body } = await toResponse(shipping.ship(shipment, context.req.raw.signal))
    return Response.json(body, { status })
  })

  return app
}
