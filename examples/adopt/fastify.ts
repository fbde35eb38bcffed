/**
 * The shop's routes in Fastify.
 */
import fastify, { type FastifyInstance, type FastifyReply } from 'fastify'
import { toResponse } from './response.ts'
import type { Shipment, Shipping } from './shipping.ts'

export function fastifyShop(shipping: Shipping): FastifyInstance {
  const app = fastify()

  app.get<{ Params: { postcode: string }; Querystring: { grams: string } }>(
    '/shipping/:postcode',
    async ({ params, query }, reply) => {
      const price = shipping.price(params.postcode, Number(query.grams), disconnectSignal(reply))
      const { status, body } = await toResponse(price)
      return reply.status(status).send(body)
    },
  )

  app.post<{ Params: { orderId: string }; Body: Omit<Shipment, 'orderId'> }>(
    '/orders/:orderId/parcel',
    async ({ params, body: sent }, reply) => {
      const shipment = { ...sent, orderId: params.orderId }
      const { status, body } = await toResponse(shipping.ship(shipment, disconnectSignal(reply)))
      return reply.status(status).send(body)
    },
  )

  return app
}

/** Returns a signal that aborts when the client disconnects. */
function disconnectSignal(reply: FastifyReply): AbortSignal {
  const controller = new AbortController()
  reply.raw.once('close', () => controller.abort(new Error('the client disconnected')))
  return controller.signal
}
