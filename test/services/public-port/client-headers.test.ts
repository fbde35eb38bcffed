/**
 * The public port does not trust a client's headers. The client cannot act under an internal caller's name, leave the
 * rate limit of its address, raise its priority, extend its deadline, or pass headers on to internal services.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { test, type TestContext } from 'node:test'
import express from 'express'
import { z } from 'zod'
import { fetchHandler, nodeListener } from '../../../src/core/http/node/mount.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import type { PublicOptions } from '../../../src/services/context/service-context.ts'
import { readConfig } from '../../../src/services/config/config.ts'
import { runSystem } from '../../../src/services/host/run-system.ts'
import { command, contract, query } from '../../../src/calls/model/contract.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { service } from '../../../src/services/model/service.ts'
import { system } from '../../../src/services/model/system.ts'
import type { WireHandler } from '../../../src/core/base/world/network.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { currentContext } from '../../../src/core/telemetry/context.ts'
import { pglite } from '../../support/databases.ts'
import {
  manualDatabase,
  type ManualServices,
  noDatabase,
  startServices,
  type TestRequest,
} from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'

const vouchers = contract('vouchers', {
  issue: command({
    input: z.object({ cents: z.int() }),
    output: z.string(),
    idempotencyKey: 'from-caller',
    idempotencyScope: 'service',
    http: { route: 'POST /vouchers' },
  }),
})

async function voucherService(
  t: TestContext,
  options: { quota?: { perSecond: number; burst: number; scope: 'instance' | 'global' } } = {},
): Promise<ManualServices> {
  const own = service(vouchers, noDatabase, {
    ...options,
    authorize: { issue: 'anyone' },
    handlers: { issue: async () => crypto.randomUUID() },
  })
  const world = new ManualWorld()
  const database = await manualDatabase(world, 'select 1')
  t.after(() => database.close())
  return startServices(world, [own], { database })
}

const issue = (caller: string, key: string, cents = 1): TestRequest => ({
  method: 'POST',
  path: '/vouchers',
  headers: {
    'content-type': 'application/json',
    'holdfast-caller': caller,
    'idempotency-key': key,
  },
  readBody: () => Buffer.from(JSON.stringify({ cents })),
})

for (const caller of ['billing', 'anonymous']) {
  test(`a public client cannot read or take the idempotency keys of the internal caller '${caller}'`, async (t) => {
    const shop = await voucherService(t)
    const stored = await shop.sendInternal(issue(caller, 'k1'))

    const first = await shop.sendPublic(issue(caller, 'k1'))
    const retry = await shop.sendPublic(issue('other', 'k1'))
    await shop.sendPublic(issue(caller, 'k2', 999))

    assert.notEqual(first.text, stored.text)
    assert.equal(retry.text, first.text)
    assert.equal((await shop.sendInternal(issue(caller, 'k2'))).status, 200)
  })
}

test('a public client does not use up the shared quota of an internal caller', async (t) => {
  const shop = await voucherService(t, { quota: { perSecond: 0.001, burst: 1, scope: 'global' } })
  await shop.sendPublic(issue('anonymous', 'k1'))

  assert.equal((await shop.sendInternal(issue('anonymous', 'k2'))).status, 200)
})

const pages = contract('pages', {
  read: query({ input: z.object({}), output: z.null(), http: { route: 'GET /page' } }),
})
const limited = service(pages, noDatabase, {
  quota: { perSecond: 1, burst: 2 },
  authorize: { read: 'anyone' },
  handlers: { read: () => null },
})

/** Sends ten public requests at one moment, and returns how many were served. */
async function servedOfTen(
  requestOf: (n: number) => Omit<TestRequest, 'path'>,
  options: PublicOptions = {},
): Promise<number> {
  const running = await startServices(new ManualWorld(), [limited], { public: options })
  const responses = await Promise.all(
    Array.from({ length: 10 }, (_, n) => running.sendPublic({ path: '/page', ...requestOf(n) })),
  )
  const internal = await running.sendInternal({
    path: '/page',
    headers: { 'holdfast-caller': 'billing' },
  })
  assert.equal(internal.status, 200)
  return responses.filter(({ status }) => status === 200).length
}

const viaProxy = (remoteAddress: string, chain: string) => ({
  remoteAddress,
  headers: { 'x-forwarded-for': chain },
})

test('the rate limit follows the address and not the claimed name', async () => {
  assert.equal(await servedOfTen((n) => ({ headers: { 'holdfast-caller': `name${n}` } })), 2)
  assert.equal(await servedOfTen(() => ({ headers: { 'holdfast-caller': 'billing' } })), 2)
  assert.equal(await servedOfTen((n) => ({ remoteAddress: `198.51.100.${n}` })), 10)
  assert.equal(await servedOfTen((n) => ({ remoteAddress: `2001:db8::${n}` })), 2)
})

test('X-Forwarded-For counts only behind a trusted proxy, and only the entry that the proxy wrote', async () => {
  const options = { trustedProxies: ['10.0.0.0/8'] }

  assert.equal(await servedOfTen((n) => viaProxy('10.0.0.1', `1.1.1.${n}`)), 2)
  assert.equal(await servedOfTen((n) => viaProxy('10.0.0.1', `1.1.1.${n}`), options), 10)
  assert.equal(await servedOfTen((n) => viaProxy('9.9.9.9', `1.1.1.${n}`), options), 2)
  assert.equal(await servedOfTen((n) => viaProxy('10.0.0.1', `1.1.1.${n}, 9.9.9.9`), options), 2)
})

test('a client that the server authenticated has its own rate limit', async () => {
  assert.equal(await servedOfTen((n) => ({ caller: `customer${n}` })), 10)
})

const echoAddress: WireHandler = async ({ remoteAddress }) => ({
  status: 200,
  headers: {},
  body: Buffer.from(String(remoteAddress)),
})

async function addressSeenBy(listener: RequestListener): Promise<string> {
  await using server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = z.object({ port: z.int() }).parse(server.address())
  return await (await fetch(`http://127.0.0.1:${port}/`)).text()
}

test("mounted handlers receive the client's address", async () => {
  const connection = { remoteAddress: '198.51.100.7' }
  const response = await fetchHandler(echoAddress)(new Request('http://any/'), connection)

  assert.equal(await response.text(), '198.51.100.7')
  assert.equal(await addressSeenBy(nodeListener(echoAddress)), '127.0.0.1')
  assert.equal(await addressSeenBy(express().use(nodeListener(echoAddress))), '127.0.0.1')
})

test('HOST exposes the public port only, and that port applies HOLDFAST_TRUSTED_PROXIES', async (t) => {
  const db = {
    ...noDatabase,
    migrations: new URL('../../failures/support/layer/', import.meta.url),
  }
  const shop = system('shop', { services: [{ ...limited, db }] })
  const environment = {
    PORT: '0',
    HOLDFAST_ALLOW_PLAINTEXT: 'true',
    HOST: '0.0.0.0',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    HOLDFAST_TRUSTED_PROXIES: '127.0.0.1',
  }
  // The clock stands still, so the quota does not refill however slow the machine is.
  const { clock, timers, random } = new ManualWorld()
  const network = httpNetwork()
  const running = await runSystem({
    createHost: assembleHost,
    system: shop,
    world: { clock, timers, random, network },
    config: readConfig(environment, shop),
    connect: () => pglite.fresh(),
    onTelemetry: () => {},
    lookup: () => assert.fail('nothing is looked up'),
  })
  t.after(() => running.drain().then(() => network.close()))

  const statuses: number[] = []
  for (const [n, client] of ['1.1.1.1', '1.1.1.1', '1.1.1.1', '2.2.2.2'].entries()) {
    const response = await fetch(`http://127.0.0.1:${new URL(running.origin).port}/page`, {
      headers: { 'x-forwarded-for': client, 'holdfast-caller': `name${n}` },
    })
    await response.text()
    statuses.push(response.status)
  }

  assert.deepEqual(statuses, [200, 200, 429, 200])
  assert.match(running.origin, /\/\/0\.0\.0\.0:/)
  assert.match(running.services[0]?.origin ?? '', /\/\/127\.0\.0\.1:/)
})

const shape = { input: z.object({}), output: z.null() }
const back = contract('back', { work: query(shape) })
const front = contract('front', { work: query({ ...shape, http: { route: 'GET /work' } }) })
const toBack = edge(back, { deadline: '60s' })

const TRACE_ID = 'ff'.repeat(16)
const claims = {
  'holdfast-criticality': 'critical-plus;u=0',
  'holdfast-attempt': '7',
  'holdfast-call-id': 'abcdefabcdefabcd',
  'holdfast-client': 'abc;short',
  traceparent: `00-${TRACE_ID}-b7ad6b7169203331-00`,
  tracestate: 'vendor=forged',
  baggage: 'tenant=admin',
}

/** Sends one request, and returns the context of its handler and the headers of the call that it made. */
async function observe(
  port: 'sendPublic' | 'sendInternal',
  headers: Record<string, string>,
  options: PublicOptions = {},
) {
  const world = new ManualWorld()
  const contexts: ReturnType<typeof currentContext>[] = []
  const work = withPrepare(
    async ({ call }) => {
      contexts.push(currentContext())
      return call(toBack.work, {})
    },
    () => null,
  )
  const running = await startServices(
    world,
    [
      service(front, noDatabase, {
        uses: [toBack],
        authorize: { work: 'anyone' },
        handlers: { work },
      }),
      service(back, noDatabase, { handlers: { work: () => null } }),
    ],
    { public: options },
  )
  const { status } = await world.run(running[port]({ path: '/work', headers }))
  assert.equal(status, 200)
  const [context = assert.fail('the handler did not run')] = contexts
  // Each request has its own callback.
  const { onStaleRead: _, onReceipts: __, ...values } = context
  return { context: values, forwarded: world.network.sent[0]?.headers }
}

test('an internal caller sets the priority, the trace and the baggage', async () => {
  const { context, forwarded } = await observe('sendInternal', claims)

  assert.deepEqual(
    [context.criticality, context.userPriority, context.trace.traceId, forwarded?.['baggage']],
    ['critical-plus', 0, TRACE_ID, 'tenant=admin'],
  )
})

for (const [name, value] of Object.entries(claims)) {
  test(`${name} from a public client changes nothing, here or downstream`, async () => {
    const plain = await observe('sendPublic', {})

    const claimed = await observe('sendPublic', { [name]: value })

    // Both worlds have the same seed, so even the trace ids are equal.
    assert.deepEqual(claimed, plain)
  })
}

for (const [name, long, short] of [
  ['holdfast-deadline-ms', '60000', '300'],
  ['grpc-timeout', '1M', '300m'],
  ['connect-timeout-ms', '60000', '300'],
  ['x-envoy-expected-rq-timeout-ms', '60000', '300'],
] as const) {
  test(`${name} shortens a public deadline and does not extend it`, async () => {
    const extended = await observe('sendPublic', { [name]: long })
    const shortened = await observe('sendPublic', { [name]: short })

    assert.equal(extended.context.deadline?.atMs, 5_000)
    assert.equal(shortened.context.deadline?.atMs, 300)
  })
}

test('the operator sets the deadline of public requests', async () => {
  const plain = await observe('sendPublic', {}, { timeoutMs: 20_000 })
  const long = await observe(
    'sendPublic',
    { 'holdfast-deadline-ms': '60000' },
    { timeoutMs: 20_000 },
  )

  assert.deepEqual([plain.context.deadline?.atMs, long.context.deadline?.atMs], [20_000, 20_000])
})
