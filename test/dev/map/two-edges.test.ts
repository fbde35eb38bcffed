/**
 * Tests that the map distinguishes two edges between the same pair of services, such as an
 * interactive and a background edge. Their calls have the same name, so every lookup by name is
 * tested with both declaration orders.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  diffMaps,
  type FindingCode,
  buildMap,
  type MapOptions,
  type SystemMap,
} from '../../../packages/dev/src/map/index.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { edge, type Edge } from '../../../src/calls/model/edge.ts'
import { voidSchema } from '../../../src/core/model/schema.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system, type System } from '../../../src/services/model/system.ts'
import { aggregateTelemetry } from '../../support/aggregate-telemetry.ts'

const keyed = { input: voidSchema, output: voidSchema, idempotencyKey: 'from-caller' } as const
const payments = contract('payments', { charge: command(keyed) })
const db = sql({ migrations: new URL('file:///nowhere/') })

const background = edge(payments, { preset: 'background', deadline: '10s' })
const interactive = edge(payments, { preset: 'interactive' })
const orders: readonly (readonly Edge[])[] = [
  [background, interactive],
  [interactive, background],
]

const causes: MapOptions['causes'] = {
  'orders.place': { calls: { 'orders>payments.charge': 1 } },
}

/** Builds a system in which every caller has the given edges to payments. */
function shop(uses: readonly Edge[], callers: readonly string[] = ['orders']): System {
  return system('shop', {
    services: [
      ...callers.map((name) =>
        service(
          contract(name, { place: command({ ...keyed, http: { route: 'POST /orders' } }) }),
          db,
          {
            uses,
            authorize: { place: 'anyone' },
            handlers: {
              place: withPrepare(
                async () => {},
                () => undefined,
              ),
            },
          },
        ),
      ),
      service(payments, db, { handlers: { charge: () => undefined } }),
    ],
  })
}

function findingMessages({ findings }: SystemMap, code: FindingCode): readonly string[] {
  return findings.filter((each) => each.code === code).map((each) => each.message)
}

/** Builds the map of the shop with one observed call. */
function buildObservedMap(
  uses: readonly Edge[],
  call: { readonly durationMs: number; readonly attempts: number },
) {
  const event = { type: 'call.completed', edge: 'orders>payments.charge', outcome: 'ok', ...call }
  return buildMap(shop(uses), { observation: aggregateTelemetry([event]) })
}

function changedCalls(before: readonly Edge[], now: readonly Edge[]): readonly string[] {
  return diffMaps(buildMap(shop(before)), buildMap(shop(now)))
    .filter(({ kind }) => kind === 'call')
    .map(({ change, name }) => `${change} ${name}`)
}

test('an observed call exceeds a limit only if neither edge allows it', () => {
  for (const uses of orders) {
    assert.deepEqual(
      findingMessages(buildObservedMap(uses, { durationMs: 4_000, attempts: 1 }), 'limit-exceeded'),
      [],
    )
    assert.deepEqual(
      findingMessages(buildObservedMap(uses, { durationMs: 900, attempts: 6 }), 'limit-exceeded'),
      ['a call made 6 attempts, but the limit is 5'],
    )
  }
})

test('the longest deadline and the most attempts can come from different edges', () => {
  const slow = edge(payments, { preset: 'no-retry', deadline: '10s' })

  for (const uses of [
    [slow, interactive],
    [interactive, slow],
  ])
    assert.deepEqual(
      findingMessages(buildObservedMap(uses, { durationMs: 4_000, attempts: 3 }), 'limit-exceeded'),
      [],
    )
})

test('an unused call is reported once, even if two edges declare it', () => {
  const map = buildMap(shop([background, interactive]), { observation: aggregateTelemetry([]) })

  assert.equal(findingMessages(map, 'unused-edge').length, 1)
})

test('a cause that names a call uses the looser edge, regardless of declaration order', () => {
  for (const uses of orders) {
    const { paths } = buildMap(shop(uses), { causes })

    assert.deepEqual(
      paths.map(({ waits, amplification }) => [waits.enforcedMs, amplification.product]),
      [[10_000, 5]],
    )
  }
})

test('a fallback on one edge does not count for a call that may use the other', () => {
  const withFallback = edge(payments, { deadline: '10s', ops: { charge: { fallback: undefined } } })
  const [path] = buildMap(shop([withFallback, interactive]), { causes }).paths

  assert.deepEqual(path?.availability.withFallbacks, path?.availability.withoutFallbacks)
})

test('the deadlines of calls over both edges add up', () => {
  const [long, short] = [edge(payments, { deadline: '4s' }), edge(payments, { deadline: '3s' })]

  for (const uses of [
    [long, short],
    [short, long],
  ])
    assert.match(
      findingMessages(buildMap(shop(uses)), 'deadline-overcommitted').join(),
      /its 2 calls can take 7 s/,
    )
})

test('the load on a callee includes the concurrency of both edges', () => {
  const callers = ['a', 'b', 'c', 'd']

  assert.deepEqual(findingMessages(buildMap(shop([interactive], callers)), 'callee-must-shed'), [])
  assert.deepEqual(
    findingMessages(buildMap(shop([interactive, background], callers)), 'callee-must-shed'),
    [
      '4 callers can send 512 concurrent requests to payments, which admits 256 and rejects the rest',
    ],
  )
})

test('a change to either edge appears in the diff', () => {
  const slower = edge(payments, { preset: 'background', deadline: '20s' })

  assert.deepEqual(changedCalls([background, interactive], [slower, interactive]), [
    'changed orders>payments.charge',
  ])
  assert.deepEqual(changedCalls([interactive, background], [interactive, slower]), [
    'changed orders>payments.charge (2)',
  ])
  assert.deepEqual(changedCalls([interactive], [interactive, background]), [
    'added orders>payments.charge (2)',
  ])
})
