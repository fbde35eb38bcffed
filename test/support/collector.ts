/**
 * An OTLP collector on a local port, which keeps the requests that it receives.
 */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import { buffer } from 'node:stream/consumers'

/** A running collector. */
export interface Collector extends Disposable {
  readonly origin: string
  readonly exports: readonly { readonly headers: IncomingHttpHeaders; readonly body: Buffer }[]
}

/** Starts a collector that keeps trace exports. With `isHung`, it never responds to them. */
export async function startCollector({ isHung = false } = {}): Promise<Collector> {
  const exports: Collector['exports'][number][] = []
  const server = createServer((request, response) => {
    buffer(request).then(
      (body) => {
        const isTraces = request.url === '/v1/traces'
        if (isTraces) exports.push({ headers: request.headers, body })
        return isTraces && isHung ? undefined : response.end()
      },
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    origin: `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`,
    exports,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}
