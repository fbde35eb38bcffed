import assert from 'node:assert/strict'
import { once } from 'node:events'
import http, { type RequestListener } from 'node:http'
import https from 'node:https'
import type { TLSSocket } from 'node:tls'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fetchText, smallWorld } from '../../../../../../test/support/small-world.ts'
import type { ProcessMain } from '../../kernel/process.ts'

/** Runs a client against a server, and checks that nothing is left in flight. */
async function run(server: ProcessMain, client: ProcessMain): Promise<void> {
  let isFinished = false
  const world = smallWorld({
    b: server,
    a: async (incarnation) => {
      await sleep(10)
      await client(incarnation)
      isFinished = true
    },
  })
  await world.run(5_000)
  assert.deepEqual([world.violations, world.network.describeInFlight()], [[], []])
  assert.ok(isFinished, world.processes.get('a')?.lastExitReason)
}

function serving(listener: RequestListener): ProcessMain {
  return () => void http.createServer(listener).listen(3000)
}

test('a port that is not a number is refused, and the error says where to set it', async () => {
  const expected = { code: 'ERR_SOCKET_BAD_PORT', message: /port NaN.*PORT.*`env`/ }

  await run(
    () => {},
    () => assert.throws(() => http.createServer().listen(Number(undefined)), expected),
  )
})

test('a chunked response arrives whole, with its headers and separate cookies', async () => {
  const server = serving((_, response) => {
    response.setHeader('Set-Cookie', ['a=1', 'b=2'])
    response.writeEarlyHints({ link: '</a>; rel=preload' })
    response.writeHead(201, { Location: '/orders/1' }).write('one ')
    setTimeout(() => response.end('two'), 100)
  })

  await run(server, async () => {
    const response = await fetch('http://b/')
    const { status, headers } = response
    assert.deepEqual(
      [status, headers.get('location'), headers.getSetCookie(), await response.text()],
      [201, '/orders/1', ['a=1', 'b=2'], 'one two'],
    )
  })
})

test('close-is-emitted-once: the request and response close once, whether or not the body was read', async () => {
  for (const readsBody of [true, false]) {
    const seen: string[] = []
    const server = serving((request, response) => {
      request.on('close', () => seen.push('request'))
      response.on('close', () => seen.push(`response ${response.writableFinished}`))
      if (readsBody) request.resume()
      response.end()
    })

    await run(server, async () => void (await fetch('http://b/', { method: 'POST', body: 'abc' })))

    assert.deepEqual(seen.toSorted(), ['request', 'response true'])
  }
})

for (const [when, respond] of Object.entries<(response: http.ServerResponse) => unknown>({
  'before a late response': (response) => setTimeout(() => response.end(), 1_000),
  'during a stream': (response) => response.write('data: 1\n\n'),
  'before a stream': (response) => setTimeout(() => response.writeHead(200), 1_000),
})) {
  test(`close-is-emitted-once: the request and response close once if the caller disconnects ${when}`, async () => {
    const seen: string[] = []
    const server = serving((request, response) => {
      request.on('close', () => seen.push('request'))
      response.on('close', () => seen.push(`response ${response.writableFinished}`))
      respond(response)
    })

    await run(server, async ({ world }) => void (await fetchText(world, 'http://b', '/', 200)))

    assert.deepEqual(seen.toSorted(), ['request', 'response false'])
  })
}

test('early-close-resets-the-connection: destroying the socket resets the connection, even in the middle of a body', async () => {
  const server = serving((request, response) => {
    if (request.url === '/partial') response.writeHead(200, { 'content-length': 9 }).write('a')
    setTimeout(() => response.destroy(), 1)
  })

  await run(server, async ({ world }) => {
    assert.equal(await fetchText(world, 'http://b', '/'), 'HF_CONNECTION_LOST')
    assert.equal(await fetchText(world, 'http://b', '/partial'), 'HF_CONNECTION_LOST')
  })
})

const describeSocket: RequestListener = ({ socket, headers }, response) =>
  response.end(`${headers.host} ${socket.localPort} ${(socket as TLSSocket).encrypted}`)

const serveBoth: ProcessMain = () => {
  https.createServer(describeSocket).listen(443)
  http.createServer(describeSocket).listen({ port: 80, host: '0.0.0.0' })
}

test('HTTP and HTTPS servers of one process answer on their own ports', async () => {
  await run(serveBoth, async () => {
    assert.equal(await (await fetch('https://b/')).text(), 'b 443 true')
    assert.equal(await (await fetch('http://b/')).text(), 'b 80 undefined')
  })
})

test('a server has an address, keeps its port, and closes after its last response', async () => {
  const seen: unknown[] = []
  const server: ProcessMain = async () => {
    const first = http.createServer((_, response) => {
      first.close(() => seen.push('closed'))
      setTimeout(() => response.end(`${seen.push('responded')}`), 100)
    })
    seen.push(first.address())
    await once(first.listen(0, 'localhost'), 'listening')
    seen.push(first.address())
    const [error] = await once(http.createServer().listen(49_152), 'error')
    seen.push(error.code)
  }

  await run(server, async ({ world }) => {
    assert.equal(await fetchText(world, 'http://localhost:49152', '/'), '4')
    assert.equal(await fetchText(world, 'http://b', '/'), 'HF_CALL_NOT_SENT')
  })

  const address = { address: '127.0.0.1', family: 'IPv4', port: 49_152 }
  assert.deepEqual(seen, [null, address, 'EADDRINUSE', 'responded', 'closed'])
})
