/**
 * Tests that a request takes effect at most once and always gets the same response. The tests run
 * real handlers and SQL through `server.handle` on both database engines.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { command, contract } from '../../calls/model/contract.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import { system } from '../model/system.ts'
import { engines, pglite, postgres } from '../../../test/support/databases.ts'
import { audit } from '../../../test/support/payments.ts'
import { authorize, charge, payRequest, paymentsShop } from '../../../test/support/payments-shop.ts'
import { json } from '../../../test/support/scripted-server.ts'
import { createTestServer, type TestServer } from '../../../test/support/test-server.ts'

for (const engine of engines) {
  test(`${engine.name}: a repeated command takes effect once, and the replayed response is byte-identical`, async () => {
    const shop = await paymentsShop(engine)

    const first = await shop.send(authorize)
    const second = await shop.send(authorize)

    assert.deepEqual([first.status, first.json], [201, { authId: 'a1' }])
    assert.deepEqual([second.status, second.text], [first.status, first.text])
    assert.equal(first.headers['idempotency-replayed'], undefined)
    assert.equal(second.headers['idempotency-replayed'], 'true')
    assert.equal(await shop.queryNumber('select count(*) from charge'), 1)
    const replays = shop.telemetry.map((each) => each.type === 'request.completed' && each.replayed)
    assert.deepEqual(replays, [false, true])
  })

  test(`${engine.name}: a business error rolls back the handler's writes, and is stored and replayed`, async () => {
    const shop = await paymentsShop(engine)
    const overLimit = { path: '/payments/authorize', body: { orderId: 'o1', cents: 100_001 } }

    const first = await shop.send(overLimit)
    const second = await shop.send(overLimit)

    assert.equal(first.status, 422)
    assert.equal(first.headers['content-type'], 'application/problem+json')
    assert.deepEqual(
      [first.json['refusal'], first.json['data'], first.json['effect']],
      ['declined', { reason: 'over the limit' }, 'none'],
    )
    assert.deepEqual([second.status, second.text], [422, first.text])
    assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
    assert.equal(await shop.queryNumber('select count(*) from hf.inbox'), 1)
  })

  test(`${engine.name}: a handler that throws is rolled back, and the same key can be retried`, async () => {
    let isBroken = true
    const afterAuthorize = async (): Promise<void> => {
      if (isBroken) throw new Error('secret: select * from cards')
    }
    const shop = await paymentsShop(engine, { afterAuthorize })

    const first = await shop.send(authorize)
    const inboxRows = await shop.queryNumber('select count(*) from hf.inbox')
    isBroken = false
    const second = await shop.send(authorize)

    assert.deepEqual(
      [first.status, first.json['code'], first.json['effect']],
      [500, 'HF_HANDLER_FAILED', 'none'],
    )
    assert.doesNotMatch(first.text, /secret|select|\.ts/)
    assert.equal(inboxRows, 0)
    assert.deepEqual([second.status, second.headers['idempotency-replayed']], [201, undefined])
    assert.equal(await shop.queryNumber('select count(*) from charge'), 1)
    const failed = shop.telemetry.find((each) => each.type === 'error')
    assert.match(
      String(failed?.type === 'error' && failed.error instanceof Error && failed.error.cause),
      /secret/,
    )
    assert.equal(failed?.traceId, first.json['traceId'])
  })

  test(`${engine.name}: a failed statement does not expose SQL or parameters to the caller`, async () => {
    const shop = await paymentsShop(engine)

    const response = await shop.send({
      path: '/payments/authorize',
      body: { orderId: 'mine', cents: 7654321 },
    })

    assert.deepEqual([response.status, response.json['code']], [500, 'HF_DB_STATEMENT_FAILED'])
    assert.doesNotMatch(response.text, /charge|cents|7654321|insert|mine/)
  })

  test(`${engine.name}: a query is served on its declared route`, async () => {
    const shop = await paymentsShop(engine)
    await shop.send(authorize)

    const response = await shop.send({ method: 'GET', path: '/accounts/o1' })

    assert.deepEqual([response.status, response.json], [200, { cents: 500 }])
  })
}

if (engines.includes(pglite)) {
  test('a thenable that a handler returns is awaited, even though it is not a promise', async () => {
    const shop = await paymentsShop(pglite, {
      // oxlint-disable-next-line unicorn/no-thenable -- some query builders return thenables.
      balance: () => ({ then: (resolve: (value: unknown) => void) => resolve({ cents: 7 }) }),
    })

    const response = await shop.send({ method: 'GET', path: '/accounts/o1' })

    assert.deepEqual([response.status, response.json], [200, { cents: 7 }])
  })
}

if (engines.includes(postgres)) {
  test('postgres: of 50 concurrent duplicates, one is executed and 49 get the same bytes', async () => {
    const shop = await paymentsShop(postgres)

    const responses = await Promise.all(Array.from({ length: 50 }, () => shop.send(authorize)))

    assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([201]))
    assert.equal(new Set(responses.map(({ text }) => text)).size, 1)
    assert.equal(
      responses.filter(({ headers }) => headers['idempotency-replayed'] === 'true').length,
      49,
    )
    assert.equal(await shop.queryNumber('select count(*) from charge'), 1)
  })

  test('postgres: a duplicate that arrives while the original is running waits and gets the same bytes', async () => {
    const { promise: isWritten, resolve: written } = Promise.withResolvers<void>()
    const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
    let runs = 0
    const afterAuthorize = async (): Promise<void> => {
      runs += 1
      written()
      await mayEnd
    }
    const shop = await paymentsShop(postgres, { afterAuthorize })

    const first = shop.send(authorize)
    await isWritten
    const second = shop.send(authorize)
    // The duplicate does no I/O before it waits, so it has arrived after any round trip.
    await shop.queryNumber('select 1')
    end()
    const responses = await Promise.all([first, second])

    assert.deepEqual(
      responses.map(({ status, text, headers }) => [status, text, headers['idempotency-replayed']]),
      [
        [201, responses[0].text, undefined],
        [201, responses[0].text, 'true'],
      ],
    )
    assert.equal(runs, 1)
  })

  test('postgres: a waiting duplicate is executed if the original is rolled back', async () => {
    let runs = 0
    const afterAuthorize = async (): Promise<void> => {
      runs += 1
      if (runs === 1) throw new Error('the first run fails')
    }
    const shop = await paymentsShop(postgres, { afterAuthorize })

    const responses = await Promise.all(Array.from({ length: 5 }, () => shop.send(authorize)))

    assert.deepEqual(
      responses.map(({ status }) => status).toSorted((inboxRows, right) => inboxRows - right),
      [201, 201, 201, 201, 500],
    )
    assert.equal(await shop.queryNumber('select count(*) from charge'), 1)
  })

  test('postgres: a duplicate that times out while waiting is informed that the key is in progress', async () => {
    const { promise: isWritten, resolve: written } = Promise.withResolvers<void>()
    const { promise: mayEnd, resolve: end } = Promise.withResolvers<void>()
    const afterAuthorize = async (): Promise<void> => {
      written()
      await mayEnd
    }
    const shop = await paymentsShop(postgres, { afterAuthorize })
    const first = shop.send(authorize)
    await isWritten

    const second = await shop.send({ ...authorize, headers: { 'holdfast-deadline-ms': '300' } })
    end()

    assert.deepEqual([second.status, second.json['code']], [409, 'HF_IDEMPOTENCY_KEY_IN_PROGRESS'])
    assert.match(second.headers['retry-after'] ?? '', /^[12]$/)
    assert.equal((await first).status, 201)
  })
}

if (engines.includes(pglite)) {
  test('a command without an idempotency key runs every time', async () => {
    const shop = await paymentsShop()
    const ping = { path: '/payments/ping', body: {} }

    assert.deepEqual((await shop.send(ping)).json, { count: 1 })
    assert.deepEqual((await shop.send(ping)).json, { count: 2 })
    assert.equal(await shop.queryNumber('select count(*) from hf.inbox'), 0)
  })

  test('idempotency keys are scoped to the caller', async () => {
    const shop = await paymentsShop()
    const send = (caller: string): ReturnType<TestServer['send']> =>
      shop.send(payRequest('"k1"', { 'holdfast-caller': caller }))

    assert.deepEqual((await send('orders')).json, { count: 1 })
    assert.deepEqual((await send('web')).json, { count: 2 })
    assert.deepEqual((await send('orders')).json, { count: 1 })
  })

  test('a quoted key and a bare key are the same key', async () => {
    const shop = await paymentsShop()
    const send = (key: string): ReturnType<TestServer['send']> => shop.send(payRequest(key))

    assert.equal((await send('"k1"')).headers['idempotency-replayed'], undefined)
    assert.equal((await send('k1')).headers['idempotency-replayed'], 'true')
  })

  test('reusing a key with a different input is rejected with HF_IDEMPOTENCY_KEY_MISMATCH', async () => {
    const shop = await paymentsShop()
    await shop.send(authorize)

    const other = await shop.send({ ...authorize, body: { ...charge, cents: 501 } })

    assert.deepEqual(
      [other.status, other.json['code'], other.json['effect']],
      [422, 'HF_IDEMPOTENCY_KEY_MISMATCH', 'none'],
    )
    assert.equal(await shop.queryNumber('select sum(cents) from charge'), 500)
  })

  test('the order of fields does not affect the input fingerprint', async () => {
    const shop = await paymentsShop()
    await shop.send(authorize)

    const again = await shop.send({ ...authorize, body: '{"cents":500, "orderId":"o1"}' })

    assert.equal(again.headers['idempotency-replayed'], 'true')
  })

  test('a deploy that adds a field with a default does not charge a card again', async () => {
    const { database } = await paymentsShop()
    let defaults = 0
    const version = (added: Readonly<Record<string, z.ZodType>>): TestServer => {
      const input = z.object({ cents: z.number(), ...added })
      const cards = contract('cards', {
        charge: command({ input, output: z.number(), idempotencyKey: 'from-caller' }),
      })
      const provider = service(cards, sql({ migrations: new URL('file:///nowhere/') }), {
        handlers: { charge: () => (defaults += 1) },
      })
      return createTestServer(database, {
        service: provider,
        system: system('shop', { services: [provider] }),
      })
    }
    const paying = {
      path: '/cards/charge',
      headers: { 'idempotency-key': 'k' },
      body: { cents: 5 },
    }

    const before = await version({}).send(paying)
    const after = await version({
      currency: z.string().default('EUR'),
      at: z.number().default(() => (defaults += 1)),
    }).send(paying)

    assert.equal(before.text, '1')
    assert.deepEqual([after.text, after.headers['idempotency-replayed']], ['1', 'true'])
  })

  test('a response that violates the contract is not sent, and the transaction is rolled back', async () => {
    const shop = await paymentsShop(pglite, { pong: () => ({ count: 'many' }) })

    const response = await shop.send({ path: '/payments/ping', body: {} })

    assert.deepEqual([response.status, response.json['code']], [500, 'HF_HANDLER_FAILED'])
    assert.equal(await shop.queryNumber('select count(*) from ping'), 0)
  })

  test('output that only resembles a business error is a normal response, and undeclared fields are removed', async () => {
    const shop = await paymentsShop(pglite, {
      pong: () => ({ '~refusal': 'declined', data: {}, count: 4, password: 'x' }),
    })

    const response = await shop.send({ path: '/payments/ping', body: {} })

    assert.deepEqual([response.status, response.json], [200, { count: 4 }])
  })

  test('the prepare phase is skipped if the key already has a stored response', async () => {
    let prepareRuns = 0
    const shop = await paymentsShop(pglite, { beforePay: async () => (prepareRuns += 1) })

    await shop.send(payRequest('k1'))
    await shop.send(payRequest('k1'))

    assert.equal(prepareRuns, 1)
  })

  test("a dependency's HF_INPUT_INVALID is reported as this service's HF_HANDLER_FAILED", async () => {
    let isCommand = false
    const shop = await paymentsShop(pglite, {
      beforePay: async (call) => {
        if (isCommand) await call(audit.note, { orderId: 'o1' })
        await call(audit.check, { orderId: 'o1' })
      },
    })
    await shop.network.listen({ host: 'audits', port: 1 }, async ({ path }) => ({
      status: path === '/audits/note' ? 200 : 400,
      headers: { 'content-type': 'application/json' },
      body: new TextEncoder().encode(
        path === '/audits/note' ? 'null' : '{"code":"HF_INPUT_INVALID","effect":"none"}',
      ),
    }))

    const afterQuery = await shop.send(payRequest('k1'))
    isCommand = true
    const afterCommand = await shop.send(payRequest('k2'))

    assert.deepEqual(
      [afterQuery.status, afterQuery.json['code'], afterQuery.json['effect']],
      [500, 'HF_HANDLER_FAILED', 'none'],
    )
    assert.deepEqual(
      [afterCommand.json['code'], afterCommand.json['effect']],
      ['HF_HANDLER_FAILED', 'unknown'],
    )
    assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
  })

  test("downstream-commands-make-effect-unknown: a transaction that fails after a dependency's command ran reports the effect as unknown", async () => {
    const shop = await paymentsShop(pglite, {
      beforePay: async (call) => call(audit.note, { orderId: 'o1' }),
    })
    await shop.network.listen({ host: 'audits', port: 1 }, json(200, null))
    const tooMuch = { ...payRequest('k1'), body: { orderId: 'o1', cents: 1_000_000 } }

    const response = await shop.send(tooMuch)

    assert.deepEqual(
      [response.json['code'], response.json['effect']],
      ['HF_DB_STATEMENT_FAILED', 'unknown'],
    )
    assert.equal(shop.network.sent.length, 1)
  })

  test('an unreachable dependency makes the call fail with no effect, so that it can be retried', async () => {
    const shop = await paymentsShop(pglite, {
      beforePay: (call) => call(audit.check, { orderId: 'o1' }),
    })

    const response = await shop.send(payRequest('k1'))

    assert.deepEqual(
      [response.status, response.json['code'], response.json['effect']],
      [503, 'HF_CALL_NOT_SENT', 'none'],
    )
  })
}
