/**
 * The network around a market on real ports: its provider, a customer and a faulty proxy.
 */
import assert from 'node:assert/strict'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { ChargeLog } from '../../support/provider/charge-log.ts'
import { createProvider, defaultBehavior, LOST } from '../../support/provider/provider.ts'
import type { IncomingRequest } from '../../../src/core/base/world/network.ts'

/** Starts a provider that never fails, and returns its origin. */
export async function startProvider(resources: AsyncDisposableStack): Promise<string> {
  const behavior = { ...defaultBehavior, failureRate: 0, lossRate: 0 }
  const handle = createProvider(new ChargeLog([], () => undefined), behavior)
  return listen(resources, async (request) => {
    const response = await handle(await toRequest('http://provider', request, () => true))
    if (response === LOST) throw new Error('this provider loses no responses')
    return response
  })
}

const isForwarded = (name: string): boolean => /^(holdfast-|content-type|idempotency)/.test(name)

/** Starts a proxy that does not forward `traceparent`, and returns its origin. */
export async function startHeaderDroppingProxy(
  resources: AsyncDisposableStack,
  target: () => string,
): Promise<string> {
  return listen(resources, async (request) =>
    fetch(await toRequest(target(), request, isForwarded)),
  )
}

/** Orders an apple. A loaded machine can reject the first attempts. */
export async function placeOrder(origin: string, token: string): Promise<void> {
  for (let attempt = 0; attempt < 20; attempt += 1) {
    const response = await fetch(`${origin}/orders`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        'idempotency-key': 'k1',
        authorization: `Bearer ${token}`,
      },
      body: JSON.stringify({ sku: 'apple', quantity: 1 }),
    })
    await response.arrayBuffer()
    if (response.ok) return
  }
  assert.fail('the order was not accepted')
}

async function toRequest(
  origin: string,
  request: IncomingRequest,
  isKept: (header: string) => boolean,
): Promise<Request> {
  const { method, path } = request
  const headers = Object.entries(request.headers).flatMap(([name, value]): [string, string][] =>
    value !== undefined && isKept(name) ? [[name, value]] : [],
  )
  const body = method === 'GET' ? null : Buffer.from(await request.readBody(65_536))
  return new Request(`${origin}${path}`, { method, headers, body })
}

async function listen(
  resources: AsyncDisposableStack,
  handle: (request: IncomingRequest) => Promise<Response>,
): Promise<string> {
  const address = { host: '127.0.0.1', port: 0, isPublic: true }
  const listener = await httpNetwork().listen(address, async (request) => {
    const response = await handle(request)
    const headers = { 'content-type': response.headers.get('content-type') ?? 'application/json' }
    return { status: response.status, headers, body: await response.bytes() }
  })
  resources.defer(async () => listener.close())
  return listener.origin
}
