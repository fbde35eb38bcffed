/** Server-sent events pass real proxies that have their default settings. */
import { createServer } from 'node:http'
import { pipeline, Readable } from 'node:stream'
import { test } from 'node:test'
import { toServerSentEvents } from 'holdfast'
import { eventually } from '../../support/eventually.ts'
import { listening } from '../../support/idempotent-routes.ts'
import { type Nginx, startNginx } from '../../support/nginx-server.ts'

async function* neverEnding(): AsyncGenerator<{ type: string; position: string }> {
  yield { type: 'progress', position: '0' }
  await new Promise(() => {})
}

function proxyTo({ origin }: Pick<Nginx, 'origin'>): Promise<Nginx> {
  return startNginx(
    [],
    (port) => `server { listen 127.0.0.1:${port}; location / { proxy_pass ${origin}; } }`,
  )
}

test('behind two nginx proxies, an event arrives while its stream is open', async (t) => {
  const { status, headers, body } = await toServerSentEvents(neverEnding())
  const server = createServer((_request, res) => {
    res.writeHead(status, Object.fromEntries(headers))
    pipeline(Readable.from(body ?? []), res, () => {})
  })
  await using app = await listening(server.listen(0, '127.0.0.1'))
  await using inner = await proxyTo(app)
  await using outer = await proxyTo(inner)
  let received = ''
  const receive = async (): Promise<void> => {
    const response = await fetch(outer.origin, { signal: t.signal })
    for await (const chunk of response.body ?? []) received += Buffer.from(chunk).toString()
  }

  receive().catch(() => {})

  await eventually(() => received.includes('event: progress'), 'the event has arrived')
})
