/**
 * Tests that a handler that runs again after a crash does not repeat its calls' effects. The
 * service's transaction fails once, after its prepare phase has charged a card, and the tests
 * compare the idempotency keys that were sent.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { withPrepare } from '../../core/model/handler.ts'
import { command, contract } from '../../calls/model/contract.ts'
import { event } from '../../core/model/event.ts'
import { edge } from '../../calls/model/edge.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import { system } from '../model/system.ts'
import { subscribe } from '../../core/model/subscription.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import { pglite } from '../../../test/support/databases.ts'
import { json } from '../../../test/support/scripted-server.ts'
import {
  type RequestOptions,
  createTestServer,
  type TestServer,
  createDatabaseWithTables,
} from '../../../test/support/test-server.ts'
import type { Call } from '../../calls/model/call.ts'

const input = z.object({ cents: z.number() })
const cards = contract('cards', { charge: command({ input, idempotencyKey: 'from-caller' }) })
const shop = contract('shop', { sold: event({ payload: input }) })
const till = contract('till', {
  sell: command({ input, idempotencyKey: 'from-caller', http: { route: 'POST /sales' } }),
})
const pay = edge(cards, { deadline: '1s', ops: { charge: { retry: { maxAttempts: 1 } } } })
const unusedDatabase = sql({ migrations: new URL('file:///nowhere/') })

const database = await createDatabaseWithTables(pglite, 'create table sale (cents int)')
after(() => database.close())

/**
 * Starts a service that charges each sale in two equal parts, and whose first transaction fails.
 */
async function startFailingOnce(cardsHandler: WireHandler = json(200, null)): Promise<TestServer> {
  let runs = 0
  const chargeTwice = async (call: Call, cents: number): Promise<void> => {
    await Promise.all([1, 2].map(() => call(pay.charge, { cents: cents / 2 })))
  }
  const run = (): void => {
    runs += 1
    if (runs === 1) throw new Error('the process was killed here')
  }
  const provider = service(till, unusedDatabase, {
    uses: [pay],
    authorize: { sell: 'anyone' },
    handlers: {
      sell: withPrepare(async ({ call, input: sale }) => chargeTwice(call, sale.cents), run),
    },
    subscriptions: [
      subscribe(
        shop.sold,
        withPrepare(async ({ call, event: sale }) => chargeTwice(call, sale.cents), run),
      ),
    ],
  })
  const services = [
    provider,
    service(cards, unusedDatabase, { handlers: { charge: () => undefined } }),
    service(shop, unusedDatabase, { handlers: {} }),
  ]
  const running = createTestServer(database, {
    service: provider,
    system: system('shop', { services }),
  })
  await running.network.listen({ host: 'cards', port: 1 }, cardsHandler)
  return running
}

const sale = (key: string): RequestOptions => {
  return { path: '/till/sell', body: { cents: 500 }, headers: { 'idempotency-key': key } }
}

const sold = (id: string): RequestOptions => {
  const envelope = { specversion: '1.0', id, source: '/shop', type: 'shop.sold' }
  return {
    path: '/holdfast/events',
    body: { ...envelope, holdfastedge: 'shop>till', data: { cents: 500 } },
    headers: { 'content-type': 'application/cloudevents+json' },
  }
}

for (const [what, createRequest] of [
  ['a command', sale],
  ['an event', sold],
] as const)
  test(`${what} that is handled again after a crash does not charge the card again`, async () => {
    const running = await startFailingOnce()

    const crashed = await running.send(createRequest('one'))
    const again = await running.send(createRequest('one'))
    const other = await running.send(createRequest('other'))

    assert.deepEqual(
      [crashed, again, other].map(({ status }) => status < 300),
      [false, true, true],
      `${crashed.text} ${again.text}`,
    )
    const keys = running.network.sent.map(({ headers }) => headers['idempotency-key'])
    assert.equal(keys.length, 6)
    assert.deepEqual(keys.slice(2, 4), keys.slice(0, 2), 'the retry uses the same keys')
    assert.equal(new Set(keys).size, 4, 'two charges for each sale')
  })

test("a dependency's hint to retry elsewhere is passed on as a hint to retry later", async () => {
  const code = 'HF_DEADLINE_EXPIRED'
  const overloaded = {
    status: 504,
    headers: { 'content-type': 'application/problem+json', 'holdfast-retry': 'elsewhere' },
    body: Buffer.from(JSON.stringify({ title: 'late', status: 504, code, effect: 'none' })),
  }
  const running = await startFailingOnce(() => Promise.resolve(overloaded))

  const response = await running.send(sale('late'))

  assert.ok(response.status >= 500, response.text)
  assert.equal(response.headers['holdfast-retry'], 'later')
})

test("public-clients-see-no-dependencies: a dependency's address and error reach internal callers and the log, but not public clients", async () => {
  const detail = 'connect ECONNREFUSED 10.0.3.7:4002'
  const down: WireHandler = () => {
    const body = Buffer.from(JSON.stringify({ detail, code: 'HF_CALL_FAILED', effect: 'unknown' }))
    const headers = { 'content-type': 'application/problem+json' }
    return Promise.resolve({ status: 502, headers, body })
  }
  const running = await startFailingOnce(down)

  const internalResponse = await running.send(sale('near'))
  const publicResponse = await running.sendPublic({ ...sale('far'), path: '/sales' })

  assert.match(internalResponse.text, /cards\.charge.*10\.0\.3\.7/)
  assert.equal(publicResponse.status, internalResponse.status)
  assert.doesNotMatch(publicResponse.text, /cards|10\.0\.3\.7/)
  assert.match(publicResponse.text, /see the server log for details, under trace/)
  assert.equal(running.telemetry.filter(({ type }) => type === 'error').length, 1)
})
