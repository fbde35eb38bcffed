/**
 * Starts the shop on a port, in any of the three frameworks.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { expressShop } from './express.ts'
import { fastifyShop } from './fastify.ts'
import { honoShop } from './hono.ts'
import type { Shipping } from './shipping.ts'

/** A running shop server. */
export interface RunningShop extends AsyncDisposable {
  readonly origin: string
}

export const frameworks: Readonly<
  Record<string, (shipping: Shipping, port?: number) => Promise<RunningShop>>
> = {
  express: async (shipping, port) => listen(createServer(expressShop(shipping)), port),
  hono: async (shipping, port) =>
    listen(createServer(toRequestListener(honoShop(shipping).fetch)), port),
  async fastify(shipping, port = 0) {
    const app = fastifyShop(shipping)
    const origin = await app.listen({ port, host: '127.0.0.1' })
    const stop = async (): Promise<void> => {
      app.server.closeAllConnections()
      await app.close()
    }
    return { origin, [Symbol.asyncDispose]: stop }
  },
}

async function listen(server: Server, port = 0): Promise<RunningShop> {
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  const address = server.address()
  const stop = async (): Promise<void> => {
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
  return {
    origin: `http://127.0.0.1:${typeof address === 'object' ? address?.port : port}`,
    [Symbol.asyncDispose]: stop,
  }
}

/** A minimal replacement for `@hono/node-server`. */
function toRequestListener(
  fetch: (request: Request) => Response | Promise<Response>,
): (request: IncomingMessage, response: ServerResponse) => void {
  return (request, response) => {
    const controller = new AbortController()
    response.once('close', () => controller.abort(new Error('the client disconnected')))
    const respond = async (): Promise<void> => {
      const { method = 'GET', url = '/' } = request
      const hasBody = method !== 'GET' && method !== 'HEAD'
      const fetchRequest = new Request(new URL(url, 'http://shop'), {
        method,
        signal: controller.signal,
        headers: { 'content-type': 'application/json' },
        body: hasBody ? await buffer(request) : null,
      })
      const fetchResponse = await fetch(fetchRequest)
      response.writeHead(fetchResponse.status, Object.fromEntries(fetchResponse.headers))
      response.end(await fetchResponse.text())
    }
    respond().catch(() => response.destroy())
  }
}
