/** A schema transforms a value once on its way from one service to another, so 5 euros arrive as 500 cents. */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { type } from 'arktype'
import { event, subscribe } from 'holdfast'
import { command, contract, edge, query, service, system } from 'holdfast/services'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import { createClient } from '../../src/calls/client/client.ts'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { ManualWorld } from '../support/manual-world.ts'
import { database, received, startServices, type ValueSystem } from '../support/value-system.ts'

const Money = z.object({
  amount: z.number().transform((euros) => euros * 100),
  currency: z.string().default('EUR'),
})
const Id = z.object({ id: z.string() })
const CENTS = { amount: 500, currency: 'EUR' }
const row = { amount: 5, passwordHash: 'secret' }
const at = new Date('2026-01-02T03:04:05.678Z')

const prices = contract('prices', {
  echo: query({ input: Money, output: z.unknown() }),
  price: query({ input: Id, output: Money, http: { route: 'POST /price' } }),
  stamp: query({ input: Id, output: z.object({ at: z.date() }) }),
  charge: command({
    input: Id,
    output: Money,
    refuses: { tooMuch: Money },
    idempotencyKey: ({ id }) => id,
    idempotencyScope: 'service',
    http: { route: 'POST /charges' },
  }),
  create: command({
    input: z.object({ id: z.string().default(() => crypto.randomUUID()) }),
    idempotencyKey: ({ id }) => id,
  }),
  record: command({ input: Id, idempotencyKey: 'from-caller', output: z.void() }),
  changed: event({ payload: Money }),
})
const events: unknown[] = []
const provider = service(prices, database, {
  authorize: { price: 'anyone', charge: 'anyone' },
  handlers: {
    echo: ({ input }) => input,
    price: () => row,
    stamp: () => ({ at }),
    charge: ({ input, refuse }) => (input.id.startsWith('no') ? refuse.tooMuch(row) : row),
    create: () => {},
    record: ({ emit }) => emit.changed(row),
  },
  subscriptions: [subscribe(prices.changed, ({ event: payload }) => void events.push(payload))],
})

describe('between running services', () => {
  let running: ValueSystem
  before(async () => {
    running = await startServices(provider)
  })
  after(async () => running[Symbol.asyncDispose]())
  const api = edge(prices, { only: 'all', deadline: '30s' })

  test('inputs, outputs and business errors are transformed once', async () => {
    const pricesEdge = edge(prices, { only: 'all', deadline: '30s' })

    assert.deepEqual(await running.call(pricesEdge.echo, row), CENTS)
    assert.deepEqual(await running.call(pricesEdge.price, { id: 'a' }), CENTS)
    assert.deepEqual(await running.call.outcome(pricesEdge.charge, { id: 'no-http' }), {
      kind: 'refused',
      refusal: { code: 'tooMuch', data: CENTS },
    })
  })

  test('an event is transformed once, and a command can declare z.void()', async () => {
    assert.equal(await running.call(api.record, { id: 'a' }), undefined)

    assert.deepEqual(await received(events, 1), [CENTS])
  })

  test('a public client gets the parsed result, and undeclared fields reach no client', async () => {
    assert.deepEqual(await (await running.post('/price', { id: 'a' })).json(), CENTS)
    assert.equal(await running.postInternal('/prices/price', { id: 'a' }), '{"amount":5}')
  })

  test('a stored response is replayed correctly to either kind of client', async () => {
    const asPublic = async (id: string): Promise<unknown> =>
      (await running.post('/charges', { id })).json()

    assert.deepEqual(await asPublic('public-first'), CENTS)
    assert.deepEqual(await running.call(api.charge, { id: 'public-first' }), CENTS)
    assert.deepEqual(await running.call(api.charge, { id: 'internal-first' }), CENTS)
    assert.deepEqual(await asPublic('internal-first'), CENTS)
    assert.partialDeepStrictEqual(await asPublic('no'), { data: CENTS })
    await assert.rejects(running.call(api.charge, { id: 'no' }), { data: CENTS })
  })

  test('a cached response is transformed once, and each caller gets its own Date', async () => {
    const cache = { maxAge: '10m' } as const
    const cached = edge(prices, {
      only: 'all',
      deadline: '30s',
      ops: { price: { cache }, stamp: { cache } },
    })

    await running.call(cached.price, { id: 'a' })
    ;(await running.call(cached.stamp, { id: 'a' })).at.setTime(0)

    assert.deepEqual(await running.call(cached.price, { id: 'a' }), CENTS)
    assert.deepEqual(await running.call(cached.stamp, { id: 'a' }), { at })
  })

  test('an idempotency key cannot come from a generated default', async () => {
    await assert.rejects(running.call(api.create, {}), /each retry would have its own/)
    await running.call(api.create, { id: 'explicit' })
  })
})

test('a fallback is transformed once and loses its undeclared fields', async () => {
  const output = type({ amount: type('number').pipe((euros) => euros * 100) })
  const down = contract('down', { price: query({ input: Id, output }) })
  const api = edge(down, {
    deadline: '30s',
    ops: { price: { retry: { maxAttempts: 1 }, fallback: row } },
  })
  const world = new ManualWorld()
  const call = createClient({ world, resolve: () => 'http://down:1' })

  assert.deepEqual(await world.run(call(api.price, { id: 'a' })), { amount: 500 })
})

test('an external service receives the parsed input, without undeclared fields', async (t) => {
  const bodies: unknown[] = []
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      bodies.push(JSON.parse(body))
      return response.writeHead(204).end()
    })
  })
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  const network = httpNetwork()
  t.after(async () => {
    await network.close()
    server.close()
  })
  const http = { route: 'POST /pay' } as const
  const bank = contract('bank', { pay: command({ input: Money.extend({ at: z.date() }), http }) })
  const resolve = (): string => `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`
  const call = createClient({ world: nodeWorld(network), resolve, external: ['bank'] })

  await call(edge(bank, { deadline: '30s' }).pay, { ...row, at })

  assert.deepEqual(bodies, [{ ...CENTS, at: at.toISOString() }])
})

test('the simulator applies the same rule', async () => {
  const seen: unknown[] = []

  const { violations } = await simulate(system('shop', { services: [provider] }), {
    seeds: 1,
    faults: [],
    workload: async (world) => {
      const client = world.client(prices)
      seen.push(await client.price({ id: 'a' }), await client.stamp({ id: 'a' }))
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(seen.slice(0, 2), [CENTS, { at }])
})
