/** The shop in Hono. */
import { once } from 'node:events'
import { serve } from '@hono/node-server'
import { honoMiddleware } from 'holdfast/hono'
import { mount } from 'holdfast/services'
import { Hono } from 'hono'
import { validator } from 'hono/validator'
import { type Application, findUser, portOf, type Settings } from './application.ts'
import { createShop } from './system.ts'

export async function startHono({ port, prices, environment }: Settings): Promise<Application> {
  const mounted = await mount(createShop(prices), { environment })

  const app = new Hono()
  // This stands for any middleware that reads the body first.
  app.use(validator('json', (body) => body))
  app.use(
    honoMiddleware(mounted, { prefix: '/api', user: (c) => findUser(c.req.header('cookie')) }),
  )
  app.post('/api/echo', async (c) => c.json(await c.req.json()))
  app.get('/ready', async (c) => c.body(null, (await mounted.isReady()) ? 200 : 503))

  const server = serve({
    fetch: app.fetch,
    port,
    hostname: '127.0.0.1',
    overrideGlobalObjects: false,
  })
  await once(server, 'listening')
  const stop = () => mounted.drain(server)
  return { port: portOf(server), stop }
}
