/**
 * Tests that declarations are validated, frozen and fully resolved.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import type { Code } from '../../core/base/errors/code.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { command, contract, query } from '../../calls/model/contract.ts'
import { event } from '../../core/model/event.ts'
import { compensation } from '../../calls/model/compensation.ts'
import { edge } from '../../calls/model/edge.ts'
import { type Service, service } from './service.ts'
import { subscribe } from '../../core/model/subscription.ts'
import { sql } from '../../core/model/executor.ts'
import { system } from './system.ts'

const payments = contract('payments', {
  charge: command({ input: z.object({ id: z.string() }), idempotencyKey: (input) => input.id }),
  note: command({ input: z.object({ id: z.string() }) }),
  balance: query({ input: z.object({}), output: z.object({ cents: z.int() }) }),
  charged: event({ payload: z.object({ id: z.string() }), orderingKey: (payload) => payload.id }),
})
const orders = contract('orders', { placed: event({ payload: z.object({ id: z.string() }) }) })
const db = sql({ migrations: new URL('file:///nowhere/') })

const matchesError = (code: Code, part: RegExp) => (error: unknown) =>
  isHoldfastError(error, code) && part.test(error.message)

test('a contract is deeply frozen, except for its schemas', () => {
  assert.ok(Object.isFrozen(payments))
  assert.ok(Object.isFrozen(payments['~contract'].operations))
  assert.equal(Object.isFrozen(payments.charge.input), false)
})

test('an operation has its own name and the name of its contract', () => {
  assert.equal(payments.charge.name, 'charge')
  assert.equal(payments.charge.contract, 'payments')
})

test('a name that is not valid in a URL is rejected', () => {
  const invalid = matchesError('HF_DECLARATION_INVALID', /must match/)
  assert.throws(() => contract('Pay ments', {}), invalid)
  assert.throws(() => contract('pay', { 'a/b': orders.placed }), invalid)
})

test('a route that is declared twice is rejected', () => {
  const route = { route: 'POST /pay' } as const
  const duplicates = {
    a: command({ input: z.object({}), http: route }),
    b: command({ input: z.object({}), http: route }),
  }
  assert.throws(
    () => contract('pay', duplicates),
    matchesError('HF_DECLARATION_INVALID', /POST \/pay/),
  )
})

const queryAt = (route: `GET /${string}`): ReturnType<typeof query> =>
  query({ input: z.object({}), output: z.object({}), http: { route } })

const declareService = (other: `GET /${string}`): Service =>
  service(contract('shop', { a: queryAt('GET /orders/:id'), b: queryAt(other) }), db, {
    authorize: { a: 'anyone', b: 'anyone' },
    handlers: { a: () => ({}), b: () => ({}) },
  })

test('a service rejects two routes that differ only in their parameter names', () => {
  const isConflict = matchesError(
    'HF_DECLARATION_INVALID',
    /'GET \/orders\/:id' and 'GET \/orders\/:orderId'/,
  )
  assert.throws(() => declareService('GET /orders/:orderId'), isConflict)
  assert.doesNotThrow(() => declareService('GET /orders/newest'))
})

test('only-idempotent-operations-are-retried: by default only queries and commands with an idempotency key are retried', () => {
  const pay = edge(payments, { only: 'all', deadline: '2s' })
  assert.equal(pay.charge.policy.attemptsMax, 3)
  assert.equal(pay.balance.policy.attemptsMax, 3)
  assert.equal(pay.note.policy.attemptsMax, 1)
})

test("an operation's deadline can shorten the edge's deadline but not extend it", () => {
  const pay = edge(payments, {
    only: 'all',
    deadline: '2s',
    ops: { charge: { deadline: '1s' } },
  })
  assert.equal(pay.charge.policy.deadlineMs, 1_000)
  assert.equal(pay.balance.policy.deadlineMs, 2_000)
  assert.throws(() => declareEdge({ ops: { balance: { deadline: '9s' } } }), /cannot exceed/)
})

// Bypasses the types, as plain JavaScript would.
const declareEdge = (options: object): unknown =>
  edge(payments, { only: 'all', deadline: '2s', ...options })

test('accepted-options-are-enforced: an option that cannot be enforced is rejected by name', () => {
  for (const [options, part] of [
    [{ ops: { charge: { hedge: '80ms' } } }, /charge.*'hedge'/],
    [{ ops: { note: { cache: { maxAge: '1s' } } } }, /note.*'cache'/],
    [{ ops: { balance: { timeout: '1s' } } }, /balance.*'timeout'/],
    [{ ops: { balance: { hedge: '2s' } } }, /balance.*shorter than the deadline/],
    [{ retries: 3 }, /'retries'/],
    [{ concurrency: { inflight: 8 } }, /'inflight'.*Valid options: perInstance/],
    [{ ops: { note: { breaker: { threshold: 5 } } } }, /note.*'threshold'/],
    [{ ops: { balance: { cache: { maxAge: '1s', ttl: '1s' } } } }, /balance.*'ttl'/],
    [
      { ops: { balance: { retry: { maxAttempts: 9 } } } },
      /maxAttempts must be an integer from 1 to 5, but is 9/,
    ],
    [
      { ops: { note: { retry: { maxAttempts: 2 } } } },
      /note.*maxAttempts is 2, but a retry could repeat the effect/,
    ],
    [{ concurrency: 0 }, /concurrency must be an integer from 1 to 10000, but is 0/],
    [{ criticality: 'vital' }, /'vital'/],
    [{ ops: { balance: { breaker: { failureRate: 50 } } } }, /breaker\.failureRate is 50/],
    [
      { ops: { balance: { cache: { maxAge: '1s', maxEntries: 0 } } } },
      /unknown option 'maxEntries'/,
    ],
  ] as const)
    assert.throws(() => declareEdge(options), matchesError('HF_DECLARATION_INVALID', part))
})

test('an edge resolves every policy value and records where each was declared', () => {
  const { balance, note } = edge(payments, {
    only: 'all',
    deadline: '2s',
    concurrency: 8,
    criticality: 'sheddable',
    ops: {
      balance: {
        deadline: '1s',
        hedge: true,
        breaker: { cooldown: '2s' },
        cache: { maxAge: '1s', staleIfError: '1m' },
      },
      note: { breaker: false },
    },
  })

  assert.equal(balance.policy.edge, note.policy.edge)
  assert.deepEqual(balance.policy.edge.bulkhead, { inFlightMax: 8, queueMax: 16, waitMsMax: 50 })
  assert.deepEqual(balance.policy.breaker, {
    callsMin: 20,
    failureRate: 0.5,
    failureOrSlowRate: 0.8,
    openMs: 2_000,
    openMsMax: 2_000,
    halfOpenMsMax: 10_000,
    keyBy: undefined,
  })
  assert.equal(balance.policy.cache?.staleIfErrorMs, 60_000)
  assert.deepEqual(balance.policy.declared, {
    deadlineMs: 'operation',
    'edge.criticality': 'edge',
    'edge.bulkhead.inFlightMax': 'edge',
    'breaker.openMs': 'operation',
    'hedge.delayMs': 'operation',
    'cache.maxAgeMs': 'operation',
    'cache.staleIfErrorMs': 'operation',
  })
  assert.equal(note.policy.breaker, undefined)
  assert.equal(note.policy.declared['breaker'], 'operation')
})

test('a system reports all of its problems in one error', () => {
  const broken = service(orders, db, {
    uses: [edge(payments, { only: 'all', deadline: '1s' })],
    handlers: {},
    subscriptions: [subscribe(payments.charged, () => {}), subscribe(payments.charged, () => {})],
  })
  assert.throws(
    () => system('shop', { services: [broken, broken] }),
    (error) =>
      isHoldfastError(error, 'HF_DECLARATION_INVALID') &&
      [
        "two services are named 'orders'",
        "calls 'payments'",
        "subscribes to 'payments'",
        'two handlers',
      ].every((part) => error.message.includes(part)),
  )
})

test('a deadline above 60 seconds is rejected on an edge to a service of the system', () => {
  const callee = service(payments, db, {
    handlers: { charge: () => {}, note: () => {}, balance: () => ({ cents: 0 }) },
  })
  const caller = (deadline: '60s' | '20m') =>
    service(orders, db, { uses: [edge(payments, { only: ['charge'], deadline })], handlers: {} })

  system('shop', { services: [caller('60s'), callee] })
  assert.throws(
    () => system('shop', { services: [caller('20m'), callee] }),
    matchesError('HF_DECLARATION_INVALID', /'payments.charge' with a deadline of 1200000 ms/),
  )
})

test('a system derives one event edge for each pair of producer and consumer', () => {
  const consumer = service(orders, db, {
    handlers: {},
    subscriptions: [subscribe(payments.charged, () => {})],
  })
  const producer = service(payments, db, {
    handlers: { charge: () => {}, note: () => {}, balance: () => ({ cents: 0 }) },
  })
  const { eventEdges } = system('shop', { services: [consumer, producer] })
  assert.deepEqual(eventEdges, [
    {
      name: 'payments>orders',
      source: 'payments',
      target: 'orders',
      events: ['charged'],
      nonBlockingEvents: [],
      contentMode: 'structured',
    },
  ])
})

test('one-handler-per-operation: a service whose handlers do not match its contract is rejected', () => {
  // Bypasses the types, as plain JavaScript would.
  const handlers = { charge: () => {}, note: () => {}, nonsense: () => {} } as never
  assert.throws(
    () => service(payments, db, { handlers }),
    matchesError('HF_DECLARATION_INVALID', /balance.*nonsense/),
  )
})

const bookings = (name: string, retention: '7d' | '30d') =>
  contract(name, {
    book: command({ input: z.object({}), idempotencyKey: 'from-caller', retention }),
    cancel: compensation('book'),
  })

const agencyWith = (retention: '7d' | '30d') =>
  service(bookings('agency', '30d'), db, {
    uses: [edge(bookings('hotel', retention), { only: 'all', deadline: '1s' })],
    handlers: { book: () => {}, cancel: { prepare: async () => {}, run: () => {} } },
  })

test('a compensation cannot call one whose keys expire before its own', () => {
  assert.throws(() => agencyWith('7d'), {
    fix: /Give hotel.book at least the `retention` of 'book'/,
  })
  agencyWith('30d')
})
