/** The shop in Fastify. */
import Fastify from 'fastify'
import { fastifyPlugin } from 'holdfast/fastify'
import { mount } from 'holdfast/services'
import { type Application, findUser, portOf, type Settings } from './application.ts'
import { createShop } from './system.ts'

export async function startFastify({ port, prices, environment }: Settings): Promise<Application> {
  const mounted = await mount(createShop(prices), { environment })

  const app = Fastify()
  const plugin = fastifyPlugin(mounted, { user: ({ headers }) => findUser(headers.cookie) })
  await app.register(plugin, { prefix: '/api' })
  app.post('/api/echo', (request, reply) => reply.send(request.body))
  app.get('/ready', async (_, reply) => reply.code((await mounted.isReady()) ? 200 : 503).send())

  await app.listen({ port, host: '127.0.0.1' })
  const stop = async () => {
    await mounted.drain(app.server)
    await app.close()
  }
  return { port: portOf(app.server), stop }
}
