/** Slow and idle public connections, and slow tenants, take no capacity from internal traffic or from other clients. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { apiKey } from 'holdfast/auth'
import { contract, query, service } from 'holdfast/services'
import { z } from 'zod'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { sleep } from '../../../src/core/base/world/wait.ts'
import type { Connection } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { shareConnections } from '../../../src/core/http/node/server.ts'
import { noDatabase, startServices, type TestRequest } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'

const shape = { input: z.any(), output: z.null() }
const notes = contract('notes', {
  check: query({ ...shape, http: { route: 'POST /check' } }),
  wait: query({ ...shape, http: { route: 'GET /wait' } }),
})

async function start() {
  const world = new ManualWorld()
  const runs: unknown[] = []
  const own = service(notes, noDatabase, {
    authorize: { check: 'anyone', wait: 'anyone' },
    handlers: {
      check: ({ input }) => {
        runs.push(input)
        return null
      },
      wait: withPrepare(
        () => sleep(world.timers, 4_000),
        () => null,
      ),
    },
  })
  /** A request whose body arrives after `ms`. */
  const upload = (ms: number, headers: Record<string, string> = {}): TestRequest => ({
    method: 'POST',
    path: '/check',
    headers: { 'content-type': 'application/json', ...headers },
    readBody: () => sleep(world.timers, ms).then(() => Buffer.from(String(ms))),
  })
  return { world, runs, upload, ...(await startServices(world, [own])) }
}

const NEVER = 1e9

for (const [who, addressOf] of [
  ['one address', () => '198.51.100.1'],
  ['many addresses', (n: number) => `198.51.${n >> 8}.${n & 255}`],
] as const) {
  test(`stalled bodies from ${who} block neither internal nor other public requests`, async () => {
    const { world, upload, sendPublic, sendInternal } = await start()
    for (let n = 0; n < 400; n += 1) {
      void sendPublic({ ...upload(NEVER), remoteAddress: addressOf(n) })
      await world.advance(1)
    }

    const responses = await world.run(
      Promise.all([
        sendPublic(upload(10)),
        ...Array.from({ length: 192 }, () => sendInternal(upload(10))),
      ]),
    )

    assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([200]))
  })
}

test('an address that floods evicts only its own uploads, and an evicted request never runs', async () => {
  const { world, runs, upload, sendPublic } = await start()
  const honest = sendPublic(upload(2_000))
  const flood = []
  for (let n = 0; n < 200; n += 1) {
    flood.push(sendPublic({ ...upload(1_000), remoteAddress: '198.51.100.1' }))
    await world.advance(1)
  }

  assert.equal((await world.run(honest)).status, 200)
  const refused = (await Promise.all(flood)).filter(({ code }) => code === 'HF_OVERLOADED')
  assert.deepEqual([refused.length, runs.length], [9, 192])
})

test('a stalled public body is cut off after 5 s, whatever deadline it asks for', async () => {
  const { world, upload, sendPublic } = await start()

  const { status } = await world.run(sendPublic(upload(NEVER, { 'holdfast-deadline-ms': '60000' })))

  assert.deepEqual([status, world.clock.monotonicMs()], [504, 5_000])
})

test('public requests in progress do not count toward the internal limit', async () => {
  const { world, sendPublic, sendInternal } = await start()
  const flood = Array.from({ length: 257 }, () => sendPublic({ path: '/wait' }))
  const internal = Array.from({ length: 257 }, () => sendInternal({ path: '/wait' }))

  for (const group of [flood, internal]) {
    const responses = await world.run(Promise.all(group))
    assert.equal(responses.filter(({ status }) => status === 200).length, 256)
  }
  assert.equal((await world.run(sendPublic({ path: '/wait' }))).status, 200)
})

test('slow uploads do not make an operation look too slow for internal deadlines', async () => {
  const { world, upload, sendPublic, sendInternal } = await start()
  for (let n = 0; n < 30; n += 1) await world.run(sendPublic(upload(100)))
  void sendPublic(upload(NEVER))

  const { status } = await world.run(sendInternal(upload(1, { 'holdfast-deadline-ms': '50' })))

  assert.equal(status, 200)
})

const use = async (socket: Socket): Promise<void> => {
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
  assert.match(String(await once(socket, 'data')), /^HTTP\/1\.1 200/)
}

test('at the connection limit a new client replaces the least recently used connection', async (t) => {
  const server = createServer((_request, response) => response.end('ok'))
  shareConnections(server, 2)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const { port } = z.object({ port: z.int() }).parse(server.address())
  const open = async (): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    await once(server, 'connection')
    return socket.resume()
  }
  const [active, idle] = [await open(), await open()]
  await use(active)
  const evicted = once(idle, 'close')

  const newcomer = await open()

  await Promise.all([evicted, use(newcomer), use(active)])
})

const reports = contract(
  'reports',
  { read: query({ input: z.object({}), output: z.int(), http: { route: 'GET /report' } }) },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

/** The handlers run no statements. */
const connection: Connection = {
  query: () => assert.fail(),
  script: () => assert.fail(),
  release: () => {},
}
const pool = { exclusive: false, acquire: async () => connection, close: async () => {} }

test('only the requests of a tenant that waits for its own part of the pool are rejected', async () => {
  const world = new ManualWorld()
  const declared = service(reports, noDatabase, {
    authenticate: apiKey({ toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }) }),
    authorize: { read: 'authenticated' },
    handlers: {
      async read({ principal }) {
        if (principal?.tenant === 'evil') await sleep(world.timers, 400)
        return 1
      },
    },
  })
  const { sendPublic } = await startServices(world, [declared], {
    database: openDatabase(pool, world),
  })
  const outcomes = new Set<string>()
  const send = async (tenant: string): Promise<void> => {
    const { code = 'ok' } = await sendPublic({
      path: '/report',
      headers: { authorization: `Bearer ${tenant}` },
    })
    outcomes.add(`${tenant} ${code}`)
  }

  const requests: Promise<void>[] = []
  for (let n = 0; n < 500; n += 1) {
    requests.push(send(n % 6 === 0 ? 'acme' : 'evil'))
    await world.advance(20)
  }
  await world.run(Promise.all(requests))

  assert.deepEqual([...outcomes].toSorted(), ['acme ok', 'evil HF_OVERLOADED', 'evil ok'])
})
