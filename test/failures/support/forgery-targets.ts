/**
 * The servers of X5. The customer listens on 127.0.0.2, which `send` may reach, and the internal service on 127.0.0.1.
 */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { type Fetch, safeFetch, type SafeFetchOptions } from 'holdfast/calls'

/** The usual protection, which looks at the text of the URL. */
export async function sendAfterUrlCheck(url: string): Promise<void> {
  if (!/localhost|127\.0\.0\.1/.test(url)) await fetch(url)
}

async function listen(t: TestContext, host: string, listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, host)
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return Object(server.address()).port
}

/** Starts both servers, and lists the URLs that lead to the internal one. */
export async function setUp(t: TestContext, options?: SafeFetchOptions) {
  const reached: unknown[] = []
  const port = await listen(t, '127.0.0.1', ({ url }, response) =>
    response.end(String(reached.push(url))),
  )
  const customerPort = await listen(t, '127.0.0.2', ({ url }, response) => {
    if (url === '/redirect') response.writeHead(302, { location: `http://localhost:${port}` }).end()
    else if (url === '/bomb')
      response.setHeader('content-encoding', 'gzip').end(gzipSync(Buffer.alloc(2e6)))
    else if (url === '/drip') response.write('x')
    else response.setHeader('connection', 'close').end('thanks')
  })
  const customer = `http://127.0.0.2:${customerPort}`
  const hosts = ['127.0.0.1', 'localhost', '2130706433', '0x7f.1', '0.0.0.0', '[::ffff:127.0.0.1]']
  const attacks = [...hosts.map((host) => `http://${host}:${port}`), `${customer}/redirect`]
  const { create, close } = safeFetch('endpoints', options)
  // The dependency reads nothing else of its context.
  const send: Fetch = await create({ env: { HOLDFAST_FETCH_ALLOW: '127.0.0.2' } } as never)
  t.after(() => close?.(send as never))
  return { reached, customer, customerPort, attacks, send }
}
