/**
 * S6: the boundary between two services is only a convention.
 *
 * A message that violates the contract should be rejected at the boundary, with the field's name
 * and without a write. The tests use requests, responses and events with a missing, renamed or
 * mistyped field, against a naive handler and against the real one with real SQL.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import { voidSchema } from '../../src/core/model/schema.ts'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import { z } from 'zod'
import { createEmitter } from '../../src/core/events/outbox/emit-buffer.ts'
import { pglite } from '../support/databases.ts'
import { paymentsShop } from '../support/payments-shop.ts'
import { sendUntilAdmitted } from './support/send-until-admitted.ts'
import { handleNaively, type ChargeRow } from './support/naive-handler.ts'

/** What an older or newer caller might send instead of `{ orderId: string, cents: integer }`. */
const drifted = [
  { order_id: 'o1', cents: 500 },
  { orderId: 'o1', amount: 500 },
  { orderId: 'o1', cents: '500' },
  { orderId: 1, cents: 500 },
  { orderId: 'o1', cents: 5.5 },
  { orderId: 'o1', cents: { value: 500, currency: 'EUR' } },
] as const

test('without a contract, renamed fields are written as undefined', async () => {
  const written: ChargeRow[] = []

  for (const each of drifted) await handleNaively(written, JSON.stringify(each))

  assert.equal(written.length, drifted.length)
  assert.deepEqual(written[0], { orderId: undefined, cents: 500 })
  assert.deepEqual(written[1], { orderId: 'o1', cents: undefined })
})

test('a request that violates the contract is rejected with the field name and writes nothing', async () => {
  const shop = await paymentsShop()

  for (const body of drifted) {
    const { status, json, text } = await sendUntilAdmitted(shop, {
      path: '/payments/authorize',
      body,
    })
    assert.deepEqual([status, json['code']], [400, 'HF_INPUT_INVALID'])
    assert.match(text, /orderId|cents/)
  }
  assert.equal(await shop.queryNumber('select count(*) from charge'), 0)
})

test('a response that violates the contract is not sent, and its transaction is rolled back', async () => {
  for (const pong of [{}, { count: '1' }, { counted: 1 }, null, 'done']) {
    const shop = await paymentsShop(pglite, { pong: () => pong })

    const { status } = await sendUntilAdmitted(shop, { path: '/payments/ping', body: {} })

    assert.equal(status, 500)
    assert.equal(await shop.queryNumber('select count(*) from ping'), 0)
  }
})

test('an event that violates the contract is not emitted', async () => {
  const orders = contract('orders', {
    place: command({ input: voidSchema }),
    placed: event({ payload: z.object({ orderId: z.string(), cents: z.int() }) }),
  })

  for (const payload of drifted) {
    const run = createEmitter(orders)
    assert.throws(
      () => run.emit['placed']?.(payload),
      (error) => isHoldfastError(error, 'HF_EVENT_INVALID'),
    )
    assert.deepEqual(await run.collect(), [])
  }
})
