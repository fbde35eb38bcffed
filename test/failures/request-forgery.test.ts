/**
 * X5: a customer's URL points into the private network.
 *
 * The "customer" listens on 127.0.0.2, which the test allows. The internal service listens on 127.0.0.1.
 */
import assert from 'node:assert/strict'
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { type Fetch, safeFetch, type SafeFetchOptions } from 'holdfast/node'

async function listen(t: TestContext, host: string, listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, host)
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return Object(server.address()).port
}

async function setUp(t: TestContext, options?: SafeFetchOptions) {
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

const FORBIDDEN = { code: 'HF_ADDRESS_FORBIDDEN' }

test('a check of the URL lets most attacks reach the internal service', async (t) => {
  const { attacks, reached } = await setUp(t)
  for (const url of attacks) if (!/localhost|127\.0\.0\.1/.test(url)) await fetch(url)

  assert.equal(reached.length, 4)
})

test('no attack reaches a private address, and the customer is reached', async (t) => {
  const { attacks, reached, customer, send } = await setUp(t)
  const others = [
    '169.254.169.254',
    '168.63.129.16',
    '10.1.1.1',
    '100.64.0.1',
    '[::1]',
    '[fd00::1]',
    '[64:ff9b::a01:101]',
    '[::10.1.1.1]',
    '[2002:a01:101::]',
  ]
  for (const url of [
    ...attacks,
    ...others.map((host) => `https://${host}`),
    'file:///etc/passwd',
    'data:,x',
  ])
    await assert.rejects(send(url), FORBIDDEN, url)

  assert.deepEqual(reached, [])
  assert.equal(
    await (await send(new Request(customer, { method: 'POST', body: 'x' }))).text(),
    'thanks',
  )
})

test('a name is checked on every connection, with all of its addresses', async (t) => {
  const { customerPort, send } = await setUp(t)
  const answers = [['127.0.0.2'], ['127.0.0.1'], ['127.0.0.2', '10.0.0.1']]
  t.mock.method(
    dns,
    'lookup',
    (_host: string, _options: object, done: (...result: unknown[]) => void) =>
      done(
        null,
        answers.shift()?.map((address) => ({ address, family: 4 })),
      ),
  )
  syncBuiltinESMExports()
  t.after(() => (t.mock.restoreAll(), syncBuiltinESMExports()))
  const url = `http://rebinding.test:${customerPort}`

  assert.equal((await send(url)).status, 200)
  await assert.rejects(send(url), FORBIDDEN)
  await assert.rejects(send(url), FORBIDDEN)
})

test('the decompressed size and the time of the whole response are bounded', async (t) => {
  const patient = await setUp(t)
  await assert.rejects(patient.send(`${patient.customer}/bomb`), { code: 'HF_RESPONSE_INVALID' })
  const hurried = await setUp(t, { timeout: '200ms' })
  await assert.rejects(hurried.send(`${hurried.customer}/drip`), { code: 'HF_CALL_TIMEOUT' })
})
