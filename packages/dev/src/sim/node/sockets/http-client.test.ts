import assert from 'node:assert/strict'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import http from 'node:http'
import http2 from 'node:http2'
import https from 'node:https'
import net from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type SmallWorld, smallWorld } from '../../../../../../test/support/small-world.ts'
import type { HostMap } from '../../network/hosts.ts'
import type { ProcessMain } from '../../kernel/process.ts'

/** Echoes requests. It does not respond to `/hang` until the caller disconnects. */
const echoServer: ProcessMain = ({ process: { name } }) => {
  const server = http.createServer((request, response) => {
    const { method, url, headers } = request
    if (url === '/hang') response.on('close', () => response.end())
    else
      void text(request).then((body) => response.end(`${name} ${method} ${headers.host} ${body}`))
  })
  server.listen(3000)
}

/** Returns the body of the response, or the code of the error. */
async function finish(request: http.ClientRequest): Promise<string> {
  return once(request.end(), 'response').then(
    async ([response]) => text(response),
    (error: NodeJS.ErrnoException) => error.code ?? error.message,
  )
}

/** Runs a client next to the servers `b` and `c`, and returns what it returned. */
async function run(
  client: () => unknown,
  options: { readonly hosts?: HostMap; readonly plan?: readonly string[] } = {},
): Promise<{ readonly result: unknown; readonly world: SmallWorld }> {
  let result: unknown
  const main = async (): Promise<void> => void (result = await sleep(10).then(client))
  const world = smallWorld({ a: main, b: echoServer, c: echoServer }, options)
  world.network.hosts.add(options.hosts ?? {})
  await world.run(20_000)
  return { result, world }
}

test('streamed bodies, `Expect` and HEAD work over one keep-alive connection', async () => {
  const { result, world } = await run(async () => {
    const streamed = http.request('http://b/', { method: 'POST' })
    streamed.write('one ')
    await sleep(50)
    streamed.write('two')
    const seen: unknown[] = [await finish(streamed)]
    const expecting = http.request('http://b/', {
      method: 'PUT',
      headers: { expect: '100-continue' },
    })
    await once(expecting, 'continue')
    seen.push(await finish(expecting), expecting.reusedSocket)
    return [...seen, await finish(http.request('http://b/', { method: 'HEAD' }))]
  })

  assert.deepEqual([result, world.violations], [['b POST b one two', 'b PUT b ', true, ''], []])
})

test('error-codes-match-node: faults surface as the errors and timeouts of real sockets', async () => {
  const plan = ['connection-refused:a>b#0', 'connection-reset:a>b#1', 'response-loss:a>b#2']
  const { result } = await run(
    async () => {
      const seen = [
        await finish(http.request('http://b/')),
        await finish(http.request('http://b/')),
      ]
      const startMs = Date.now()
      const lost = http.request('http://b/', { timeout: 3_000 })
      lost.on('timeout', () => lost.destroy(new Error(`timeout after ${Date.now() - startMs}`)))
      return [...seen, await finish(lost)]
    },
    { plan },
  )

  assert.deepEqual(result, ['ECONNREFUSED', 'ECONNRESET', 'timeout after 3000'])
})

test('closing-aborts-the-request: an abort reaches the server', async () => {
  const { result, world } = await run(async () =>
    finish(http.request('http://b/hang', { signal: AbortSignal.timeout(500) })),
  )

  assert.deepEqual([result, world.network.describeInFlight()], ['ABORT_ERR', []])
})

test('processes and runs that share an agent do not share its sockets or its limits', async () => {
  const agent = new http.Agent({ keepAlive: true, maxSockets: 1, maxTotalSockets: 1 })
  const seen: unknown[] = []
  const client: ProcessMain = async () => {
    await sleep(10)
    seen.push(await finish(http.request('http://b/', { agent })))
    http.get('http://b/hang', { agent })
  }

  await smallWorld({ one: client, two: client, b: echoServer }).run(1_000)
  await smallWorld({ one: client, b: echoServer }).run(1_000)

  assert.deepEqual(seen, ['b GET b ', 'b GET b ', 'b GET b '])
  assert.deepEqual(Object.keys(agent.sockets), [])
})

test('`hosts` says who answers at a name, a port or an address from `lookup`', async () => {
  const hosts = {
    'api.example.com': 'b',
    'api.example.com:8443': 'c:3000',
    'localhost:9': 'c',
    gone: null,
  }
  const { result } = await run(
    async () => {
      const { address } = await lookup('api.example.com')
      const requests = [
        https.request('https://API.example.com/'),
        https.request('https://api.example.com:8443/'),
        http.request({ host: address, headers: { host: 'ip' } }),
        http.request('http://[::1]:9/'),
        http.request('http://127.0.0.1:10/'),
        http.request('http://gone/'),
      ]
      return Promise.all(requests.map(finish))
    },
    { hosts },
  )

  assert.deepEqual(result, [
    'b GET api.example.com ',
    'c GET api.example.com:8443 ',
    'b GET ip ',
    'c GET [::1]:9 ',
    'ECONNREFUSED',
    'ECONNREFUSED',
  ])
})

test('`hosts` rejects URLs and unknown targets', () => {
  const { hosts } = smallWorld({ b: echoServer }).network

  assert.throws(() => hosts.add({ 'https://a.com': 'b' }), /not a host name/)
  assert.throws(() => hosts.add({ 'a.com': 'd' }), /"d", which is not a service/)
})

const UPGRADE = { headers: { connection: 'upgrade', upgrade: 'websocket' } }

for (const [name, client, expected] of [
  [
    'an unknown host',
    () => https.get('https://a.com/'),
    /host a\.com .*a fake for 'a\.com' to the scenario's `vendors`/,
  ],
  ['an unknown host in `fetch`', () => fetch('http://a.com:81/'), /unknown host a\.com:81 /],
  ['Redis', () => net.connect(7000).write('*1\r\n$4\r\nPING\r\n'), /Redis.*'localhost:7000': null/],
  ['SMTP', () => net.connect(587, 'mail'), /connected to mail:587 with SMTP/],
  ['a silent client', () => net.connect(7001), /localhost:7001 with an unknown protocol/],
  ['an HTTP/2 client', () => http2.connect('https://b'), /used HTTP\/2/],
  ['an HTTP/2 server', () => http2.createServer(), /used HTTP\/2/],
  ['a WebSocket', () => new WebSocket('ws://b/'), /opened a WebSocket/],
  ['a WebSocket upgrade', () => http.get('http://b/', UPGRADE), /opened a WebSocket/],
] as const) {
  test(`${name} is a violation that says what to do`, async () => {
    const { violations } = (await run(client)).world

    assert.equal(violations.length, 1)
    assert.match(violations.join(), expected)
  })
}

test('only-the-opener-writes: using the socket of another process is a violation', async () => {
  let socket: net.Socket | undefined
  const world = smallWorld({
    one: () => void (socket = net.connect(80, 'two')),
    two: async () => void (await sleep(10).then(() => socket?.write('x'))),
  })

  await world.run(100)

  assert.match(world.violations.join(), /two#1: used a connection that another simulated process/)
})

/** Crashes a client and a server in the middle of a request, and returns weak references to them. */
async function crashDuringRequest(): Promise<readonly WeakRef<object>[]> {
  const { world } = await run(() => void http.get('http://b/hang'))
  const processes = [...world.processes.values()]
  const references = processes.map(({ alive }) => new WeakRef(alive ?? assert.fail()))
  for (const process of processes) process.crash('test')
  return references
}

test('a process that crashes during a request can be garbage collected', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage: () => void = runInNewContext('gc')
  const references = await crashDuringRequest()
  const isRetained = (): boolean => references.some((each) => each.deref() !== undefined)

  for (let attempt = 0; attempt < 10 && isRetained(); attempt += 1) {
    await sleep(1)
    collectGarbage()
  }

  assert.ok(!isRetained())
})
