/**
 * Tests that a consumer that implements only the CloudEvents specification can read the events that
 * Holdfast sends in binary mode.
 *
 * The test uses a real relay and HTTP push. The subscriber is a plain `node:http` server that
 * parses requests according to section 3.1 of the CloudEvents 1.0.2 HTTP protocol binding. It
 * responds to the first request with 503 and acknowledges the rest with a 2xx status.
 */
import assert from 'node:assert/strict'
import { createServer, type IncomingMessage } from 'node:http'
import { test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { httpPush } from '../../src/services/host/http-push.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { postgres } from '../support/databases.ts'
import { emitSteps, eventDatabase, eventSystem, createTestContext } from '../support/event-world.ts'
import { eventually } from '../support/eventually.ts'
import { createServiceRelay } from '../support/service-server.ts'

interface ReceivedCloudEvent {
  readonly attributes: Readonly<Record<string, string>>
  readonly type: string | undefined
  readonly traceparent: unknown
  readonly data: unknown
}

/** Applies one round of percent-decoding and reads the bytes as UTF-8 (section 3.1.3.2). */
function decodeHeader(value: string): string {
  const bytes = value.replaceAll(/%([0-9A-Fa-f]{2})/g, (_, hex: string) =>
    String.fromCodePoint(Number.parseInt(hex, 16)),
  )
  return Buffer.from(bytes, 'latin1').toString('utf8')
}

async function readEvent(request: IncomingMessage): Promise<ReceivedCloudEvent> {
  const chunks: Buffer[] = []
  for await (const chunk of request) chunks.push(Buffer.from(chunk))
  const attributeHeaders = Object.entries(request.headers).filter(([name]) =>
    name.startsWith('ce-'),
  )
  return {
    attributes: Object.fromEntries(
      attributeHeaders.map(([name, value]) => [
        name.slice('ce-'.length),
        decodeHeader(String(value)),
      ]),
    ),
    type: request.headers['content-type'],
    traceparent: request.headers['traceparent'],
    data: JSON.parse(Buffer.concat(chunks).toString('utf8')),
  }
}

test('a plain HTTP server can parse each event according to the specification, in order', async () => {
  const received: ReceivedCloudEvent[] = []
  let isUnavailable = true
  const consumer = createServer((request, response) => {
    const respond = async (): Promise<void> => {
      const event = await readEvent(request)
      if (!isUnavailable) received.push(event)
      response.writeHead(isUnavailable ? 503 : 202).end()
      isUnavailable = false
    }
    void respond()
  })
  await new Promise<void>((resolve) => consumer.listen(0, '127.0.0.1', resolve))
  const address = consumer.address()
  assert.ok(address !== null && typeof address === 'object')
  const database = await eventDatabase(await postgres.fresh('core'))
  const network = httpNetwork()
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, network }
  const { system, orders } = eventSystem(undefined, { contentMode: 'binary' })
  const serviceContext = {
    ...createTestContext({ system, service: orders }, { world, database }),
    // The mail service has no endpoints.
    resolve: (target: string) => (target === 'inventory' ? `http://127.0.0.1:${address.port}` : []),
  }
  const relay = createServiceRelay(serviceContext, httpPush(serviceContext))
  const key = 'a "key", 100 % é 🙂'
  const steps = [1, 2, 3].map((n) => ({ key, n }))

  try {
    relay.start()
    await emitSteps(serviceContext, 'placed', steps)
    await eventually(() => received.length === steps.length, 'all events are received')
  } finally {
    await relay.stop()
    await network.close()
    consumer.close()
    await database.close()
  }

  assert.deepEqual(
    received.map(({ data }) => data),
    steps,
  )
  const [first] = received
  assert.ok(first)
  const { id, time, traceparent, holdfasthlc, ...attributes } = first.attributes
  assert.deepEqual(attributes, {
    specversion: '1.0',
    source: '/orders',
    type: 'orders.placed',
    subject: key,
    holdfastedge: 'orders>inventory',
  })
  assert.match(id ?? '', /^[0-9a-f-]{36}$/)
  assert.ok(Number.isFinite(Date.parse(time ?? '')))
  assert.match(holdfasthlc ?? '', /^[0-9a-f]{16}$/)
  assert.match(traceparent ?? '', /^00-[0-9a-f]{32}-[0-9a-f]{16}-0\d$/)
  assert.deepEqual([first.type, first.traceparent], ['application/json', traceparent])
})
