/** A ledger on Fastify. */
import Fastify from 'fastify'
import { charge } from './ledger.ts'

const app = Fastify({ logger: true })
const schema = { body: { type: 'object', properties: { order: { type: 'integer' } } } }

app.post<{ Body: { order: number } }>('/charges', { schema }, async (request, reply) => {
  await charge(request.body.order, request.headers['idempotency-key'])
  return reply.code(201).send({ charged: true })
})

await app.listen({ port: 3000 })
