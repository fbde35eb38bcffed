/**
 * Tests the service mesh mode. The test plays the sidecar by connecting from its address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { meshNetwork } from '../../src/services/network/mesh-network.ts'
import { HoldfastError } from '../../src/core/base/errors/error.ts'
import type { MeshConfig } from '../../src/services/config/security-config.ts'
import { isOutage } from '../../src/core/events/delivery/failures.ts'
import { ask } from '../support/tls-rig.ts'

const ISTIO: MeshConfig = {
  kind: 'mesh',
  header: 'x-forwarded-client-cert',
  sidecar: ['127.0.0.1'],
  identity: 'spiffe://cluster.local/ns/shop/sa/{service}',
}
const element = (name: string): string =>
  `By=spiffe://cluster.local/ns/shop/sa/payments;Hash=ab;Subject="";URI=spiffe://cluster.local/ns/shop/sa/${name}`
const REJECTED = /HF_PEER_UNAUTHENTICATED/

async function start(resources: AsyncDisposableStack, config: MeshConfig) {
  const network = meshNetwork('payments', config, () => {})
  const listener = await network.listen(
    { host: '127.0.0.1', port: 0 },
    async ({ caller = '' }) => ({
      status: 200,
      headers: {},
      body: Buffer.from(caller),
    }),
  )
  const client = httpNetwork()
  resources.defer(
    async () => void (await Promise.all([client, network, listener].map((each) => each.close()))),
  )
  const send = async (headers: Record<string, string>) => ask(client, listener.origin, { headers })
  return { network, origin: listener.origin, send }
}

test('the caller is the last element of x-forwarded-client-cert, which the sidecar wrote', async () => {
  await using resources = new AsyncDisposableStack()
  const { send } = await start(resources, ISTIO)
  const withHeader = async (text: string) =>
    send({ [ISTIO.header]: text, 'holdfast-caller': 'ledger' })

  assert.match(await withHeader(element('orders')), /^orders$/)
  assert.match(await withHeader(`${element('ledger')},${element('orders')}`), /^orders$/)
  assert.match(await withHeader(`Subject="a,\\";URI=x";${element('orders')}`), /^orders$/)
  for (const forged of [
    '',
    `${element('ledger')};Subject=",${element('orders')}`,
    `${element('ledger')},By=x;Hash=ab`,
    `${element('ledger')};${element('orders')}`,
    `${element('ledger')},`,
    element('orders').replaceAll('ns/shop', 'ns/other'),
  ])
    assert.match(await withHeader(forged), REJECTED, forged)
})

test('Linkerd identities are read from l5d-client-id, and from no other header', async () => {
  await using resources = new AsyncDisposableStack()
  const suffix = '.shop.serviceaccount.identity.linkerd.cluster.local'
  const identity = `{service:kebab}${suffix}`
  const { send } = await start(resources, { ...ISTIO, header: 'l5d-client-id', identity })

  assert.match(await send({ 'l5d-client-id': `cart-items${suffix}` }), /^cartItems$/)
  assert.match(await send({ 'l5d-client-id': `a${suffix}, b${suffix}` }), REJECTED)
  assert.match(await send({ [ISTIO.header]: element('orders') }), REJECTED)
})

test('the header is not accepted from another address, but the service can reach itself', async () => {
  await using resources = new AsyncDisposableStack()
  const { send, network, origin } = await start(resources, { ...ISTIO, sidecar: ['127.0.0.6'] })

  assert.match(await send({ [ISTIO.header]: element('orders') }), REJECTED)
  assert.match(await send({ 'holdfast-self': '0'.repeat(64) }), REJECTED)
  assert.match(await ask(network, origin, { callee: 'payments' }), /^payments$/)
  assert.match(await ask(network, origin, { callee: 'orders' }), REJECTED)
})

test('an event is not dead-lettered while the consumer rejects its producer', () => {
  const rejected = new HoldfastError('HF_PEER_UNAUTHENTICATED', { detail: 'not the sidecar' })

  assert.ok(isOutage(rejected))
})
