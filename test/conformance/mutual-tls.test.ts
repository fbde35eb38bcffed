/**
 * Tests who is accepted over mutual TLS, on both sides, with real sockets.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { test } from 'node:test'
import { getCACertificates, setDefaultCACertificates, TLSSocket } from 'node:tls'
import { mutualTlsNetwork, nodeListener } from 'holdfast/services'
import { Authenticator } from '../../src/calls/tls/authenticator.ts'
import { CertificateFiles } from '../../src/calls/tls/certificate-files.ts'
import { createTlsServer } from '../../src/calls/tls/tls-server.ts'
import { ServiceIdentities } from '../../src/calls/policy/service-identity.ts'
import { eventually } from '../support/eventually.ts'
import { startRecordingProxy } from '../support/recording-proxy.ts'
import { createCa, IDENTITY, issueFor } from '../support/test-pki.ts'
import { ask, askOn, TlsRig } from '../support/tls-rig.ts'
import { withHeaders } from '../../src/calls/http/with-headers.ts'

const ca = await createCa()
const ordersPair = await issueFor('orders', ca)
const paymentsPair = await issueFor('payments', ca)
const idOf = (name: string): string => IDENTITY.replace('{service}', name)

async function listenOn(rig: TlsRig, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  rig.resources.defer(() => void server.close())
  return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const request = { callee: 'payments' }

test("the caller is the certificate's, and an http:// origin is encrypted too", async () => {
  await using rig = new TlsRig()
  const orders = await rig.start('orders', ordersPair, [ca])
  const payments = await rig.start('payments', paymentsPair, [ca])
  using proxy = await startRecordingProxy(() => payments.origin)
  const network = withHeaders(orders.network, () => ({ 'x-card': 'card-4242' }))
  const headers = { 'holdfast-caller': 'ledger' }

  assert.equal(await ask(network, proxy.origin, { ...request, headers }), 'orders')
  assert.doesNotMatch(proxy.captured(), /card-4242|HTTP\/1\.1|sa\/orders/)
})

test("a request never reaches another service at the callee's address", async () => {
  await using rig = new TlsRig()
  const { network } = await rig.start('orders', ordersPair, [ca])
  const ledger = await rig.start('ledger', await issueFor('ledger', ca), [ca])
  // This leaves an open connection to the address, which must not be reused.
  await ask(network, ledger.origin, { callee: 'ledger' })

  await assert.rejects(ask(network, ledger.origin, request), {
    code: 'HF_CALL_NOT_SENT',
    message: /the server is spiffe:.*\/ledger, expected spiffe:.*\/payments/,
  })
  assert.equal(ledger.callers.length, 1)
})

test('nothing is sent to a plain, foreign or expired server', async () => {
  await using rig = new TlsRig()
  const { network } = await rig.start('orders', ordersPair, [ca])
  const servers = [
    createHttpServer(),
    createHttpsServer(await issueFor('payments', await createCa())),
    createHttpsServer(await issueFor('payments', ca, { lifetimeMs: -1_000 })),
    createHttpsServer(await issueFor('payments', ca, { uris: [] })),
  ]
  let requests = 0

  for (const server of servers) {
    server.on('request', (_, response) => response.end(String((requests += 1))))
    const origin = (await listenOn(rig, server)).replace('https:', 'http:')
    await assert.rejects(ask(network, origin, request), { code: 'HF_CALL_NOT_SENT' })
  }
  assert.equal(requests, 0)
})

test('certificates from an intermediate CA are accepted', async () => {
  await using rig = new TlsRig()
  const middle = await createCa(ca)
  const start = async (name: string) => {
    const { cert, key } = await issueFor(name, middle)
    return rig.start(name, { cert: cert + middle.cert, key }, [ca])
  }
  const [orders, payments] = [await start('orders'), await start('payments')]

  assert.equal(await ask(orders.network, payments.origin, request), 'orders')
})

test('a certificate from the trusted CA is rejected unless it has one identity of this system', async () => {
  await using rig = new TlsRig()
  const payments = await rig.start('payments', paymentsPair, [ca])
  const signedByLeaf = await issueFor('ledger', ordersPair)
  const pairs = [
    ...(await Promise.all(
      [
        [],
        ['spiffe://other.test/ns/shop/sa/orders'],
        ['spiffe://shop.test/ns/other/sa/orders'],
        [`${idOf('orders')}/admin`],
        [idOf('orders'), idOf('ledger')],
        [`https://a.test/, URI:${idOf('orders')}`],
      ].map(async (uris) => issueFor('orders', ca, { uris })),
    )),
    { cert: signedByLeaf.cert + ordersPair.cert, key: signedByLeaf.key },
  ]

  for (const pair of pairs) assert.equal(await askOn(await rig.connect(payments.origin, pair)), '')
  assert.deepEqual(payments.callers, [])
  assert.match(payments.alerts.join('\n'), /other\.test.* is not an identity of this system/)
  assert.match(await askOn(await rig.connect(payments.origin, ordersPair)), /200 OK/)
})

test('a session cannot be resumed, with or without a certificate (nodejs/node#35317)', async () => {
  await using rig = new TlsRig()
  const payments = await rig.start('payments', paymentsPair, [ca])
  const first = await rig.connect(payments.origin, ordersPair)
  const [[session]] = await Promise.all([once(first, 'session'), askOn(first)])

  const anonymous = await rig.connect(payments.origin, { session })
  assert.equal(await askOn(anonymous), '')
  const again = await rig.connect(payments.origin, { session, ...ordersPair })
  assert.equal(again.isSessionReused(), false)
  assert.deepEqual(payments.callers, ['orders'])
})

test('an external service gets ordinary HTTPS and never the client certificate', async () => {
  await using rig = new TlsRig()
  const { network } = await rig.start('orders', ordersPair, [ca])
  const publicCa = await createCa()
  const options = { requestCert: true, rejectUnauthorized: false }
  const external = createHttpsServer({ ...(await issueFor('x', publicCa)), ...options })
  external.on('request', ({ socket }, response) =>
    response.end(String(socket instanceof TLSSocket && socket.getPeerX509Certificate()?.subject)),
  )
  const defaults = getCACertificates()
  setDefaultCACertificates([publicCa.cert])
  rig.resources.defer(() => setDefaultCACertificates(defaults))

  assert.match(await ask(network, await listenOn(rig, external), {}), /^undefined$/)
  // The CA of the services says nothing about external hosts.
  const internal = await listenOn(rig, createHttpsServer(paymentsPair))
  await assert.rejects(ask(network, internal, {}), { code: 'HF_CALL_NOT_SENT' })
})

test('an internal request that lost its callee is not sent in plain text', async () => {
  await using rig = new TlsRig()
  const { network } = await rig.start('orders', ordersPair, [ca])

  const sent = ask(network, 'http://127.0.0.1:1', { headers: { 'holdfast-caller': 'orders' } })
  await assert.rejects(sent, { code: 'HF_CALL_NOT_SENT', message: /callee/ })
})

test('a service mounted in a server from createServer receives the verified caller', async () => {
  await using rig = new TlsRig()
  const orders = await rig.start('orders', ordersPair, [ca])
  const { network } = await rig.start('payments', paymentsPair, [ca])
  const server = network.createServer(
    nodeListener(async ({ caller = '' }) => ({
      status: 200,
      headers: {},
      body: Buffer.from(caller),
    })),
  )
  const origin = await listenOn(rig, server)

  assert.match(await ask(orders.network, origin, { callee: 'payments' }), /^orders$/)
  assert.equal(await askOn(await rig.connect(origin, {})), '')
})

test('startup fails if a file is missing, expired, or belongs to another service or CA', async () => {
  await using rig = new TlsRig()
  const cases = [
    [ordersPair, /has spiffe:.*\/orders, expected spiffe:.*\/payments/],
    [{ ...paymentsPair, key: ordersPair.key }, /tls\.key is not the key of/],
    [await issueFor('payments', ca, { lifetimeMs: -1_000 }), /is valid only from/],
    [await issueFor('payments', await createCa()), /does not lead to a valid root/],
    [await issueFor('payments', ca, { usages: ['serverAuth'] }), /key usage clientAuth/],
    [await issueFor('payments', ca, { usages: ['clientAuth'] }), /key usage serverAuth/],
  ] as const
  const options = { name: 'payments', identity: IDENTITY, ...rig.volumes.pathsOf('payments') }

  await assert.rejects(mutualTlsNetwork(options), { message: /cannot be read \(ENOENT\)/ })
  for (const [pair, message] of cases) {
    rig.volumes.write('payments', pair, [ca])
    await assert.rejects(mutualTlsNetwork(options), { code: 'HF_CERTIFICATE_INVALID', message })
  }
  await assert.rejects(mutualTlsNetwork({ ...options, keyFile: paymentsPair.key }), (error) => {
    return !String(error).includes('PRIVATE KEY')
  })
})

test('a rotation to a certificate that a client cannot use keeps the previous one', async () => {
  await using rig = new TlsRig()
  const paths = rig.volumes.write('payments', paymentsPair, [ca])
  const files = await CertificateFiles.open(paths, idOf('payments'))

  rig.volumes.write('payments', await issueFor('payments', ca, { usages: ['serverAuth'] }), [ca])
  await files.reload()

  assert.match(String(await files.reload()), /key usage clientAuth/)
  assert.equal(files.current.pair.cert, paymentsPair.cert)
})

async function startLimitedServer(rig: TlsRig, handshakeMsMax: number): Promise<string> {
  const paths = rig.volumes.write('payments', paymentsPair, [ca])
  const files = await CertificateFiles.open(paths, idOf('payments'))
  const identities = new ServiceIdentities({ identity: IDENTITY })
  const authenticator = new Authenticator(files, identities, () => {})
  const server = createTlsServer(authenticator, {}, () => {}, { handshakeMsMax, handshakesMax: 4 })
  return listenOn(
    rig,
    server.on('request', (_, response) => response.end()),
  )
}

async function startHandshake(rig: TlsRig, origin: string): Promise<Socket> {
  const socket = connect(Number(new URL(origin).port), '127.0.0.1').on('error', () => {})
  rig.resources.defer(() => void socket.destroy())
  await once(socket, 'connect')
  // The header of a TLS record of 16,000 bytes.
  socket.write(Buffer.from([22, 3, 1, 0x3e, 0x80]))
  return socket.resume()
}

test('a client that keeps sending slowly cannot extend its handshake', async () => {
  await using rig = new TlsRig()
  const socket = await startHandshake(rig, await startLimitedServer(rig, 300))

  await eventually(() => {
    socket.write('x')
    return socket.destroyed
  }, 'the handshake is cut off')
})

test('stalled handshakes are limited in number and do not lock out other clients', async () => {
  await using rig = new TlsRig()
  const origin = await startLimitedServer(rig, 600_000)
  const established = await rig.connect(origin, ordersPair)
  await askOn(established)
  const stalled = await Promise.all(Array.from({ length: 10 }, () => startHandshake(rig, origin)))

  await eventually(() => stalled.filter((each) => !each.destroyed).length === 4, 'four are left')
  assert.match(await askOn(await rig.connect(origin, ordersPair)), /200 OK/)
  assert.match(await askOn(established), /200 OK/)
})
