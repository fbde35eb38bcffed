/**
 * Tests access control between services on real hosts, databases and sockets. The invariants are
 * those of `services/server/access-control.ts`.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type AccessMode, edge, type IncomingRequest, system, type System } from 'holdfast/services'
import type { TelemetryEvent } from 'holdfast'
import { createClient } from '../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import type { ConnectionPool } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { readConfig } from '../../../src/services/config/config.ts'
import { assertAcknowledged } from '../../../src/core/events/transport/acknowledgment.ts'
import { isOutage } from '../../../src/core/events/delivery/failures.ts'
import {
  REPORT_INTERVAL_MS,
  UNKNOWN_CALLERS_MAX,
} from '../../../src/services/server/access-control.ts'
import type { WireHandler, WireResponse } from '../../../src/core/base/world/network.ts'
import {
  accessSystem,
  cloudEvent,
  payments,
  serviceOf,
  TABLES,
} from '../../support/access-system.ts'
import { pglite } from '../../support/databases.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'

type Denied = Extract<TelemetryEvent, { type: 'access.denied' }>
type Request = Partial<IncomingRequest> & { readonly body?: unknown }

interface Running extends AsyncDisposable {
  readonly denials: readonly Denied[]
  readonly handle: WireHandler
  readonly send: (request: Request) => Promise<WireResponse>
  readonly sendPublic: (request: Request) => Promise<WireResponse>
  readonly log: () => Promise<readonly string[]>
  readonly advance: (ms: number) => void
}

const pools = new Map<string, ConnectionPool>()
after(() => Promise.all([...pools.values()].map((pool) => pool.close())))

/** The tests share each service's database, so a host must not close it. */
async function poolOf(name: string): Promise<ConnectionPool> {
  const pool = pools.get(name) ?? (await pglite.fresh())
  pools.set(name, pool)
  return { ...pool, close: async () => {} }
}

/** Starts one service. Its clock is frozen, so that a slow machine causes no load shedding. */
async function start(
  name: string,
  declared: System = accessSystem(),
  access?: AccessMode,
): Promise<Running> {
  let nowMs = 0
  const real = nodeWorld(httpNetwork())
  const clock = { monotonicMs: () => nowMs, wallMs: () => real.clock.wallMs() }
  // Timers for an absolute time would follow the real clock, and fire at once.
  const world = { ...real, clock, timers: { after: real.timers.after.bind(real.timers) } }
  const connections = await poolOf(name)
  const denials: Denied[] = []
  const host = assembleHost({
    service: serviceOf(declared, name),
    system: declared,
    world,
    connections,
    migrations: [{ number: 1, name: 'log', sql: TABLES }],
    resolve: () => 'http://127.0.0.1:1',
    access,
    onTelemetry: (event) => event.type === 'access.denied' && denials.push(event),
  })
  await host.start()
  const database = openDatabase(connections, real)
  await database.query('truncate log, hf.inbox')
  return {
    denials,
    handle: host.handle,
    send: (request) => host.handle(toIncoming(request)),
    sendPublic: (request) => host.handlePublic(toIncoming(request)),
    log: async () => {
      const { rows } = await database.query<{ entry: string }>(
        'select entry from log order by entry',
      )
      return rows.map(({ entry }) => entry)
    },
    advance: (ms) => void (nowMs += ms),
    [Symbol.asyncDispose]: () => host.drain(),
  }
}

function toIncoming({ body = { id: 'a' }, headers, ...rest }: Request): IncomingRequest {
  return {
    method: 'POST',
    path: '/holdfast/events',
    headers: { 'content-type': 'application/json', 'holdfast-deadline-ms': '60000', ...headers },
    readBody: () => Buffer.from(JSON.stringify(body)),
    signal: new AbortController().signal,
    ...rest,
  }
}

const STRUCTURED = { 'content-type': 'application/cloudevents+json' }
const BATCH = { 'content-type': 'application/cloudevents-batch+json' }
const textOf = ({ body }: WireResponse): string => Buffer.from(body).toString()

test('calls-need-a-declared-edge: exactly the declared calls are accepted, whether the name is verified or claimed', async () => {
  await using service = await start('payments')
  const accepted: string[] = []
  for (const name of [
    'orders',
    'support',
    'ledger',
    'payments',
    'billing',
    'anonymous',
    'Orders',
  ]) {
    for (const operation of ['charge', 'refund', 'balance']) {
      const path = `/payments/${operation}`
      const verified = await service.send({
        path,
        caller: name,
        headers: { 'holdfast-caller': 'support' },
      })
      const claimed = await service.send({ path, headers: { 'holdfast-caller': name } })
      assert.equal(claimed.status, verified.status)
      if (verified.status !== 403) accepted.push(`${name} ${operation} ${verified.status}`)
    }
  }

  assert.deepEqual(accepted, ['orders charge 200', 'support refund 200'])
})

test('calls-need-a-declared-edge: no spelling of a path reaches an operation that is not allowed', async () => {
  await using service = await start('payments')
  const paths = [
    '/refunds/a',
    '/refunds/%61',
    '/refunds/..%2Fpayments%2Fcharge',
    '/payments/%72efund',
    '/payments%2Frefund',
    '/payments/refund?/payments/charge',
    '/payments/refund/',
    '//payments/refund',
    '/PAYMENTS/REFUND',
    '/payments/charge/../refund',
    '/payments/charge/%2e%2e/refund',
    '/payments/refund#/payments/charge',
    '/payments/refund;charge',
    '/livez/../payments/refund',
    '/holdfast/events/../../payments/refund',
  ]
  for (const path of paths) {
    const { status } = await service.send({ path, caller: 'orders' })
    assert.ok(status === 403 || status === 404, `${status} for ${path}`)
  }

  assert.deepEqual(await service.log(), [])
})

test('denied-calls-have-no-effect: a denied request is not read, takes no key or quota, and gets no stored response', async () => {
  await using service = await start(
    'payments',
    accessSystem({ quota: { perSecond: 0.001, burst: 1 } }),
  )
  const denied = { path: '/payments/refund', caller: 'orders', readBody: () => assert.fail('read') }

  const before = await service.send(denied)
  const refund = await service.send({ path: '/payments/refund', caller: 'support' })
  const again = await service.send(denied)
  const charge = await service.send({ path: '/payments/charge', caller: 'orders' })

  assert.deepEqual(
    [before, refund, again, charge].map(({ status }) => status),
    [403, 200, 403, 200],
  )
  assert.equal(refund.headers['idempotency-replayed'], undefined)
  assert.equal(textOf(again), textOf(before))
  assert.deepEqual(await service.log(), ['charge a', 'refund a'])
})

test('unknown-callers-learn-no-paths: an undeclared caller learns nothing about the contract, and the log names what is missing', async () => {
  await using service = await start('payments')
  const requests = [
    { path: '/payments/refund' },
    { path: '/payments/none' },
    { path: '/payments/refund', method: 'PUT' },
    {},
  ]

  const responses = await Promise.all(
    requests.map((each) => service.send({ ...each, caller: 'eve' })),
  )
  await service.send({ path: '/payments/refund', caller: 'orders' })

  const distinct = new Set(
    responses.map((each) => `${each.status} ${Object.keys(each.headers).join()} ${textOf(each)}`),
  )
  assert.equal(distinct.size, 1)
  assert.doesNotMatch([...distinct].join(), /refund|payments/)
  assert.match(service.denials[0]?.detail ?? '', /'eve' may not call payments\.refund.*`clients`/)
  assert.match(
    service.denials.at(-1)?.detail ?? '',
    /'orders' may not call payments\.refund.*`only`/,
  )
})

test('health probes and public routes need no edge, but the consumer probe does', async () => {
  await using service = await start('ledger')
  await using provider = await start('payments')
  const get = async (path: string, caller: string): Promise<number> =>
    (await service.send({ method: 'GET', path, caller })).status

  assert.deepEqual([await get('/livez', 'eve'), await get('/readyz', 'eve')], [200, 200])
  assert.equal(await get('/holdfast/events', 'orders'), 200)
  assert.equal(await get('/holdfast/events', 'support'), 403)
  assert.equal((await provider.sendPublic({ path: '/refunds/a' })).status, 200)
})

test('events-come-from-their-producer: only the producer may deliver an event, in every content mode', async () => {
  await using service = await start('ledger')
  const modes = (event: Record<string, unknown>): readonly Request[] => {
    const { data, ...attributes } = event
    const binary = Object.entries(attributes).map(([name, value]) => [`ce-${name}`, String(value)])
    return [
      { headers: STRUCTURED, body: event },
      { headers: BATCH, body: [event] },
      { headers: Object.fromEntries(binary), body: data },
    ]
  }
  const statuses = async (caller: string, event: Record<string, unknown>): Promise<string> => {
    const all = []
    for (const request of modes(event))
      all.push((await service.send({ ...request, caller })).status)
    return all.join()
  }
  const own = cloudEvent('orders.placed', 'a')
  const hidden = [own, cloudEvent('payments.charged', 'a', 'orders>ledger')]

  for (const caller of ['payments', 'support', 'billing', 'order', 'eve'])
    assert.equal(await statuses(caller, own), '403,403,403', caller)
  assert.equal(
    await statuses('orders', cloudEvent('orders.placed', 'a', 'payments>ledger')),
    '403,403,403',
  )
  assert.equal((await service.send({ caller: 'orders', headers: BATCH, body: hidden })).status, 403)
  assert.deepEqual(await service.log(), [])

  assert.equal(await statuses('orders', own), '204,204,204')
  assert.equal(await statuses('billing', cloudEvent('billing.invoiced', 'b')), '204,204,204')
  assert.deepEqual(await service.log(), ['invoiced b', 'placed a'])
})

test('a denied delivery never counts toward a dead letter', async () => {
  const older = system('shop', { services: [serviceOf(accessSystem(), 'payments')] })
  await using service = await start('payments', older)
  const response = await service.send({ caller: 'orders', headers: STRUCTURED })
  const acknowledge = () => assertAcknowledged({ edge: 'orders>payments' }, 'payments', response)

  assert.throws(acknowledge, { code: 'HF_CALLER_DENIED' })
  assert.throws(acknowledge, isOutage)
})

test('audit mode reports what would be denied and lets it through', async () => {
  await using service = await start('payments', accessSystem(), 'audit')

  await service.send({ path: '/payments/charge', caller: 'orders' })
  await service.send({ path: '/payments/refund', headers: { 'holdfast-caller': 'orders' } })

  assert.deepEqual(await service.log(), ['charge a', 'refund a'])
  assert.deepEqual(
    service.denials.map(({ caller, operation, enforced, verified }) => [
      caller,
      operation,
      enforced,
      verified,
    ]),
    [['orders', 'payments.refund', false, false]],
  )
})

test('denial-reports-are-rate-limited: a flood of names and paths is reported within bounds and hides no declared caller', async () => {
  await using service = await start('payments')
  const refund = { path: '/payments/refund', caller: 'orders' }

  for (let n = 0; n < 500; n += 1) await service.send({ path: `/${n}`, caller: `name${n % 200}` })
  await service.send(refund)
  await service.send(refund)
  assert.equal(service.denials.length, UNKNOWN_CALLERS_MAX + 2)
  assert.deepEqual(
    service.denials.slice(-2).map(({ caller }) => caller),
    ['(other)', 'orders'],
  )

  service.advance(REPORT_INTERVAL_MS)
  await service.send(refund)
  assert.equal(service.denials.length, UNKNOWN_CALLERS_MAX + 3)
})

test('a denied call is not retried and opens no circuit', async () => {
  await using service = await start('payments')
  const network = httpNetwork()
  let requests = 0
  const listener = await network.listen({ host: '127.0.0.1', port: 0 }, (request) => {
    requests += 1
    return service.handle(request)
  })
  const pay = edge(payments, { deadline: '60s', only: ['charge', 'refund'] })
  const call = createClient({
    world: nodeWorld(network),
    resolve: () => listener.origin,
    name: 'orders',
  })
  try {
    for (let n = 0; n < 40; n += 1)
      await assert.rejects(call(pay.refund, { id: 'a' }), {
        code: 'HF_CALLER_DENIED',
        effect: 'none',
      })

    assert.equal(requests, 40)
    assert.deepEqual(await call(pay.charge, { id: 'a' }), { id: 'a' })
  } finally {
    await listener.close()
    await network.close()
  }
})

const modeOf = (text?: string): string =>
  readConfig({ HOLDFAST_ACCESS: text }, accessSystem()).access

test('the mode is enforce unless HOLDFAST_ACCESS is exactly audit', () => {
  assert.deepEqual([modeOf(), modeOf(''), modeOf('audit')], ['enforce', 'enforce', 'audit'])
  assert.throws(() => modeOf('off'), /HOLDFAST_ACCESS must be 'enforce' or 'audit'/)
})

test("a service's broker URL needs the shared one, and is never shown in an error", () => {
  const own = { HOLDFAST_REDIS_URL_ORDERS: 'http://orders:secret@r0' }

  assert.throws(() => readConfig(own, accessSystem()), /is set, but HOLDFAST_REDIS_URL is not/)
  assert.throws(
    () => readConfig({ ...own, HOLDFAST_REDIS_URL: 'redis://r0' }, accessSystem()),
    (error) => /same form/.test(String(error)) && !String(error).includes('secret'),
  )
})
