/**
 * An OTLP collector on a local port, which keeps the requests that it receives.
 */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'

/** A running collector. */
export interface Collector extends Disposable {
  readonly origin: string
  readonly exports: readonly { readonly headers: IncomingHttpHeaders; readonly body: Buffer }[]
  readonly metricExports: readonly Buffer[]
  /** What an SDK of Sentry has sent, if its DSN has this origin. */
  readonly envelopes: readonly string[]
}

/** Starts a collector that keeps its exports. */
export async function startCollector(): Promise<Collector> {
  const exports: Collector['exports'][number][] = []
  const metricExports: Buffer[] = []
  const envelopes: string[] = []
  const server = createServer((request, response) => {
    buffer(request).then(
      (body) => {
        if (request.url === '/v1/traces') exports.push({ headers: request.headers, body })
        if (request.url === '/v1/metrics') metricExports.push(body)
        if (request.url?.includes('/envelope/') === true)
          envelopes.push(
            String(request.headers['content-encoding'] === 'gzip' ? gunzipSync(body) : body),
          )
        return response.end()
      },
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    origin: `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`,
    exports,
    metricExports,
    envelopes,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  }
}
