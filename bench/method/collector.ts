/** The receiver of the subjects' traces and metrics. */
import { once } from 'node:events'
import { createServer } from 'node:http'

/** Starts an OTLP collector that discards everything, and returns its origin. */
export async function startCollector(resources: AsyncDisposableStack): Promise<string> {
  const server = createServer((request, response) =>
    request.resume().on('end', () => response.end()),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  resources.defer(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`
}
