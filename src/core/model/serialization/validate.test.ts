/**
 * A schema that throws rejects the value on both sides of an edge, and causes no unhandled
 * rejection. The tests use a schema that converts text to a `BigInt`, which throws for other text.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { contract, query } from '../../../calls/model/contract.ts'
import { edge } from '../../../calls/model/edge.ts'
import { service } from '../../../services/model/service.ts'
import { sql } from '../executor.ts'
import { system } from '../../../services/model/system.ts'
import { paymentsShop } from '../../../../test/support/payments-shop.ts'
import { json, startScripted } from '../../../../test/support/scripted-server.ts'
import { createTestServer } from '../../../../test/support/test-server.ts'

const BigIntText = z.string().transform((text) => BigInt(text))
const ledger = contract('ledger', { total: query({ input: BigIntText, output: BigIntText }) })
const cache = { maxAge: '10s', staleWhileRevalidate: '1m' } as const

test('a schema that throws makes a response invalid, and rejects an input before it is sent', async () => {
  const { world, call } = await startScripted(json(200, 'x'))
  const { total } = edge(ledger, { deadline: '1s', ops: { total: { retry: { maxAttempts: 1 } } } })

  const outcomes = await world.run(
    Promise.all([call.outcome(total, '1'), call.outcome(total, 'secret')]),
  )

  const codes = outcomes.map((each) => ('error' in each ? [each.kind, each.error.code] : each))
  assert.deepEqual(codes, [
    ['unknown', 'HF_RESPONSE_INVALID'],
    ['failed', 'HF_INPUT_INVALID'],
  ])
  assert.equal(world.network.sent.length, 1)
})

test("an input for which the callee's schema throws is rejected with 400", async () => {
  const { database } = await paymentsShop()
  const provider = service(ledger, sql({ migrations: new URL('file:///nowhere/') }), {
    handlers: { total: () => '1' },
  })
  const shop = createTestServer(database, {
    service: provider,
    system: system('s', { services: [provider] }),
  })

  const response = await shop.send({ path: '/ledger/total', body: '"secret"' })

  assert.deepEqual([response.status, response.json['code']], [400, 'HF_INPUT_INVALID'])
  assert.match(response.text, /the schema threw SyntaxError/)
  assert.doesNotMatch(response.text, /secret/)
})

test('a schema that throws during a background refresh leaves the cached response in use', async () => {
  const { world, call } = await startScripted(json(200, '7'), json(200, 'x'))
  const { total } = edge(ledger, {
    deadline: '1s',
    ops: { total: { cache, retry: { maxAttempts: 1 } } },
  })
  const getTotal = async (): Promise<unknown> => world.run(call(total, '1'))

  const first = await getTotal()
  await world.advance(20_000)
  const second = await getTotal()
  await world.advance(2_000)

  assert.deepEqual([first, second], [7n, 7n])
  assert.equal(world.network.sent.length, 2)
})

test('an edge option that throws during a background refresh fails the next call that misses the cache', async () => {
  const { world, call } = await startScripted(json(200, '7'))
  let isBroken = false
  const keyBy = (): string => {
    if (isBroken) throw new RangeError('no such region')
    return 'eu'
  }
  const { total } = edge(ledger, { deadline: '1s', ops: { total: { cache, breaker: { keyBy } } } })
  const getTotal = async (): Promise<unknown> => world.run(call(total, '1'))

  await getTotal()
  isBroken = true
  await world.advance(20_000)
  const stale = await getTotal()
  await world.advance(100_000)

  assert.equal(stale, 7n)
  await assert.rejects(getTotal, RangeError)
})
