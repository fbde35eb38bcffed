import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { isHoldfastError } from '../base/errors/error.ts'
import { command, contract, query } from '../../calls/model/contract.ts'
import { event } from './event.ts'
import { edge } from '../../calls/model/edge.ts'
import { external, system } from '../../services/model/system.ts'
import { service } from '../../services/model/service.ts'
import { sql } from './executor.ts'
import { subscribe } from './subscription.ts'
import { subscribeBatch } from './batch-subscription.ts'

const Empty = z.object({})
const shop = contract('shop', { sold: event({ payload: Empty }) })
const stock = contract('stock', { count: query({ input: Empty, output: Empty }) })
const migrations = new URL('file:///nowhere/')
const db = sql({ migrations })
const ignore = (): void => {}

/** Each declaration, with extra options spread into it as plain JavaScript could, and one of its valid options. */
const declarations: readonly [name: string, declare: (extra: object) => unknown, valid: string][] =
  [
    ['command', (extra) => command({ input: Empty, ...extra }), 'idempotencyKey'],
    [
      'command.http',
      (extra) => command({ input: Empty, http: { route: 'POST /a', ...extra } }),
      'status',
    ],
    ['query', (extra) => query({ input: Empty, output: Empty, ...extra }), 'freshness'],
    [
      'query.http',
      (extra) => query({ input: Empty, output: Empty, http: { route: 'GET /a', ...extra } }),
      'status',
    ],
    ['event', (extra) => event({ payload: Empty, ...extra }), 'orderingKey'],
    ['event.backlog', (extra) => event({ payload: Empty, backlog: extra }), 'maxEvents'],
    ['service', (extra) => service(shop, db, { handlers: {}, ...extra }), 'subscriptions'],
    [
      'service.quota',
      (extra) => service(shop, db, { handlers: {}, quota: { perSecond: 1, ...extra } }),
      'scope',
    ],
    ['system', (extra) => system('all', { services: [], ...extra }), 'external'],
    ['subscribe', (extra) => subscribe(shop.sold, ignore, extra), 'onDeadLetter'],
    ['subscribeBatch', (extra) => subscribeBatch(shop.sold, ignore, extra), 'maxSize'],
    ['external', (extra) => external(shop, extra), 'stub'],
    ['sql', (extra) => sql({ migrations, ...extra }), 'isolation'],
    ['edge', (extra) => edge(stock, { deadline: '1s', ...extra }), 'concurrency'],
    ['edge.ops', (extra) => edge(stock, { deadline: '1s', ops: { count: extra } }), 'retry'],
  ]

const invalid = (message: RegExp) => (error: unknown) =>
  isHoldfastError(error, 'HF_DECLARATION_INVALID') && message.test(error.message)

for (const [name, declare, valid] of declarations) {
  test(`${name} rejects an unknown option and lists the valid ones`, () => {
    declare({})
    assert.throws(
      () => declare({ key: 1 }),
      invalid(new RegExp(`unknown option 'key'. Valid options: .*${valid}`)),
    )
  })
}

test('an unknown value of an option is rejected, and the valid values are listed', () => {
  // The casts bypass the types, as plain JavaScript would.
  assert.throws(
    () => subscribe(shop.sold, ignore, { onDeadLetter: 'halt' as never }),
    invalid(/'halt'. Valid values: block, skip/),
  )
  assert.throws(
    () => event({ payload: Empty, backlog: { overflow: 'shed' as never } }),
    invalid(/'shed'. Valid values: reject, drop/),
  )
  assert.throws(
    () => service(shop, db, { handlers: {}, quota: { perSecond: 1, scope: 'all' as never } }),
    invalid(/'all'. Valid values: instance, global/),
  )
})

test('an unknown isolation level is rejected', () => {
  const snapshot = sql({ migrations: new URL('file:///nowhere/'), isolation: 'snapshot' as never })

  assert.throws(
    () => service(contract('shop', {}), snapshot, { handlers: {} }),
    /isolation is 'snapshot'/,
  )
})
