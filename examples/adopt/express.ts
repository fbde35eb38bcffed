/**
 * The shop's routes in Express.
 */
import express from 'express'
import { toResponse } from './response.ts'
import type { Shipping } from './shipping.ts'

export function expressShop(shipping: Shipping): express.Express {
  const app = express()
  app.use(express.json())

  app.get('/shipping/:postcode', async (request, response) => {
    const { postcode } = request.params
    const price = shipping.price(
      postcode,
      Number(request.query['grams']),
      disconnectSignal(response),
    )
    const { status, body } = await toResponse(price)
    response.status(status).json(body)
  })

  app.post('/orders/:orderId/parcel', async (request, response) => {
    const shipment = { ...request.body, orderId: request.params.orderId }
    const { status, body } = await toResponse(shipping.ship(shipment, disconnectSignal(response)))
    response.status(status).json(body)
  })

  return app
}

/** Returns a signal that aborts when the client disconnects. */
function disconnectSignal(response: express.Response): AbortSignal {
  const controller = new AbortController()
  response.once('close', () => controller.abort(new Error('the client disconnected')))
  return controller.signal
}
