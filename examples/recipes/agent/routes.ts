/** The routes that start the agent, stream its reply and pass on a decision. They can run in any process. */
import { type Holdfast, toServerSentEvents } from 'holdfast'
import { type Context, Hono } from 'hono'
import { agent } from './agent.ts'

/** `tenantOf` is the application's own login. Each tenant reaches only its own runs. */
export function createRoutes({ workflows }: Holdfast, tenantOf: (c: Context) => string): Hono {
  return new Hono()
    .put('/chats/:id', async (c) => {
      const input = { id: c.req.param('id'), prompt: await c.req.text() }
      return c.json(await workflows.start(agent, input, { tenant: tenantOf(c) }))
    })
    .get('/chats/:id', (c) => {
      const options = { tenant: tenantOf(c), after: c.req.header('last-event-id') }
      return toServerSentEvents(workflows.watch(agent, c.req.param('id'), options))
    })
    .post('/chats/:id/decisions', async (c) => {
      // `send` checks it against the workflow's schema.
      const [id, decision] = [c.req.param('id'), await c.req.json<never>()]
      return c.json(await workflows.send(agent, id, 'decision', decision, { tenant: tenantOf(c) }))
    })
}
