/**
 * Goal: a schema that throws has not accepted, on either side of an edge, and no promise is left without an
 * owner. Method: schemas that make a `BigInt` of a text that may be none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { contract, edge, query, service, sql, system } from '../model/index.ts'
import { paymentsShop } from '../../../../test/support/payments-shop.ts'
import { json, scripted } from '../../../../test/support/scripted.ts'
import { served } from '../../../../test/support/served.ts'

const Whole = z.string().transform((text) => BigInt(text))
const ledger = contract('ledger', { total: query({ input: Whole, output: Whole }) })
const cache = { fresh: '10s', staleWhileRevalidate: '1m' } as const

test('an answer on which the schema throws is invalid, and an input is refused before it is sent', async () => {
  const { world, call } = await scripted(json(200, 'x'))
  const { total } = edge(ledger, { deadline: '1s', ops: { total: { retry: 1 } } })

  const outcomes = await world.run(
    Promise.all([call.outcome(total, '1'), call.outcome(total, 'secret')]),
  )

  const codes = outcomes.map((each) => ('error' in each ? [each.kind, each.error.code] : each))
  assert.deepEqual(codes, [
    ['unknown', 'HF_ANSWER_INVALID'],
    ['unsent', 'HF_INPUT_INVALID'],
  ])
  assert.equal(world.network.sent.length, 1)
})

test('an input on which the schema of the callee throws is the mistake of its caller', async () => {
  const { database } = await paymentsShop()
  const provider = service(ledger, sql({ migrations: new URL('file:///nowhere/') }), {
    handle: { total: () => '1' },
  })
  const shop = served(database, {
    service: provider,
    system: system('s', { services: [provider] }),
  })

  const answer = await shop.send({ path: '/ledger/total', body: '"secret"' })

  assert.deepEqual([answer.status, answer.json['code']], [400, 'HF_INPUT_INVALID'])
  assert.match(answer.text, /the schema threw SyntaxError/)
  assert.doesNotMatch(answer.text, /secret/)
})

test('an answer on which the schema throws ends no process that has an old one', async () => {
  const { world, call } = await scripted(json(200, '7'), json(200, 'x'))
  const { total } = edge(ledger, { deadline: '1s', ops: { total: { cache, retry: 1 } } })
  const ask = async (): Promise<unknown> => world.run(call(total, '1'))

  const first = await ask()
  await world.advance(20_000)
  const second = await ask()
  await world.advance(2_000)

  assert.deepEqual([first, second], [7n, 7n])
  assert.equal(world.network.sent.length, 2)
})

test('a rule of the edge that throws behind the back of a caller is told to the next who needs the answer', async () => {
  const { world, call } = await scripted(json(200, '7'))
  let isBroken = false
  const per = (): string => {
    if (isBroken) throw new RangeError('no such region')
    return 'eu'
  }
  const { total } = edge(ledger, { deadline: '1s', ops: { total: { cache, breaker: { per } } } })
  const ask = async (): Promise<unknown> => world.run(call(total, '1'))

  await ask()
  isBroken = true
  await world.advance(20_000)
  const old = await ask()
  await world.advance(100_000)

  assert.equal(old, 7n)
  await assert.rejects(ask, RangeError)
})
