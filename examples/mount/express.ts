/** The shop in Express. */
import { once } from 'node:events'
import express from 'express'
import { expressMiddleware, keepRawBody } from 'holdfast/express'
import { mount } from 'holdfast/services'
import { type Application, findUser, portOf, type Settings } from './application.ts'
import { createShop } from './system.ts'

export async function startExpress({ port, prices, environment }: Settings): Promise<Application> {
  const mounted = await mount(createShop(prices), { environment })

  const app = express()
  app.use(express.json({ verify: keepRawBody }), express.urlencoded({ verify: keepRawBody }))
  app.use('/api', expressMiddleware(mounted, { user: ({ headers }) => findUser(headers.cookie) }))
  app.post('/api/echo', (request, response) => response.json(request.body))
  app.get('/ready', async (_, response) =>
    response.sendStatus((await mounted.isReady()) ? 200 : 503),
  )

  const server = app.listen(port, '127.0.0.1')
  await once(server, 'listening')
  const stop = () => mounted.drain(server)
  return { port: portOf(server), stop }
}
