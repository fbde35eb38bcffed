import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { command, contract, query } from '../../../calls/model/contract.ts'
import { edge } from '../../../calls/model/edge.ts'
import { sql } from '../../../core/model/executor.ts'
import { withPrepare } from '../../../core/model/handler.ts'
import { type Leader, leader } from './leader.ts'
import { service } from '../../../services/model/service.ts'

const input = z.object({ token: z.string() })
const bank = edge(
  contract('bank', {
    read: query({ input, output: z.int() }),
    pay: command({ input, idempotencyKey: 'from-caller' }),
    print: command({ input }),
    notify: command({ input }),
  }),
  { deadline: '1s', only: 'all' },
)

const declare = (options: object, name = 'job'): Leader =>
  leader(name, { every: '1s', ...options }, () => {})

test('a leader lists each effect with its protection', () => {
  const { effects } = declare({
    uses: [bank.read, bank.pay, { operation: bank.print, tokenField: 'token' }, bank.notify],
  })

  assert.deepEqual(effects, [
    { kind: 'database', protection: 'fenced' },
    { kind: 'events', protection: 'fenced' },
    { kind: 'call', target: 'bank', operation: 'read', protection: 'read-only' },
    { kind: 'call', target: 'bank', operation: 'pay', protection: 'keyed' },
    { kind: 'call', target: 'bank', operation: 'print', protection: 'fenced' },
    { kind: 'call', target: 'bank', operation: 'notify', protection: 'unprotected' },
  ])
})

test('an invalid leader is rejected with the reason', () => {
  assert.throws(() => declare({}, 'a/b'), /a name has/)
  assert.throws(() => declare({ every: undefined }), /`every` is required/)
  assert.throws(() => declare({ ttl: '500ms' }), /from 1s to 10m/)
  assert.throws(() => declare({ timeout: '2d' }), /at most 24h/)
  assert.throws(() => declare({ interval: '1s' }), /unknown option 'interval'/)
  assert.throws(() => declare({ uses: [bank] }), /must be an operation of an edge/)
  assert.throws(() => declare({ uses: [undefined] }), /must be an operation of an edge/)
  assert.throws(() => declare({ uses: [bank.pay, bank.pay] }), /twice/)
})

test('a service rejects leaders with the same name, and calls over edges that it does not use', () => {
  const db = sql({ migrations: new URL('./none/', import.meta.url) })
  const withLeaders = (...declared: readonly object[]) =>
    service(contract('ledger', {}), db, {
      handlers: {},
      leaders: declared.map((options) => leader('job', { every: '1s', ...options }, () => {})),
    })

  assert.throws(() => withLeaders({}, {}), /two leaders are named 'job'/)
  assert.throws(
    () => withLeaders({ uses: [bank.pay] }),
    /calls 'bank.pay' over an edge that is not/,
  )
})

test('the compiler checks the cursor and the phases of a round', () => {
  const options = { every: '1s', cursor: z.int() } as const
  const { leaders } = service(contract('ledger', {}), sql({ migrations: new URL('file:///') }), {
    handlers: {},
    leaders: [
      leader(
        'a',
        options,
        withPrepare(
          async ({ cursor = 0 }) => cursor + 1,
          ({ prepared }) => prepared,
        ),
      ),
      // @ts-expect-error -- the cursor is a number.
      leader('b', options, () => 'next'),
      // @ts-expect-error -- a transaction has no `call`.
      leader('c', options, ({ call }) => void call),
    ],
  })

  assert.equal(leaders.length, 3)
})

test('a call cannot be both fenced and keyed, because a new leader would change its input', () => {
  assert.throws(
    () => declare({ uses: [{ operation: bank.pay, tokenField: 'token' }] }),
    /'bank\.pay' cannot have both an idempotency key and a tokenField/,
  )
})
