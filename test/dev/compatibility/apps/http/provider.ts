/** A payment provider over HTTPS. It has moved `/charges`, and compresses its responses. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { charge } from './ledger.ts'

async function respond(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { url, headers } = request
  if (url === '/charges') return response.writeHead(307, { location: '/v1/charges' }).end()
  const form = new URLSearchParams(await text(request))
  await charge(Number(form.get('metadata[order]')), headers['idempotency-key'])
  const body = JSON.stringify({ status: 'succeeded' })
  const usesGzip = headers['accept-encoding']?.includes('gzip') === true
  response.setHeader('content-type', 'application/json')
  if (usesGzip) response.setHeader('content-encoding', 'gzip')
  return response.end(usesGzip ? gzipSync(body) : body)
}

createServer((request, response) => {
  respond(request, response).catch(() => response.writeHead(500).end('{}'))
}).listen(8443)
