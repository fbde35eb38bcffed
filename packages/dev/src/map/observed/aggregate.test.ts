import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { TelemetryEvent } from '../../../../../src/core/telemetry/events.ts'
import { chain, buildSystem } from '../../../../../test/support/map-systems.ts'
import { Histogram } from './histogram.ts'
import { type AnyTelemetryEvent } from './aggregate.ts'
import { buildMap, type SystemMap } from '../system-map.ts'
import { aggregateTelemetry } from '../../../../../test/support/aggregate-telemetry.ts'

function callEvent(edge: string, durationMs: number, attempts = 1): TelemetryEvent {
  return {
    type: 'call.completed',
    service: edge.split('>')[0] ?? '',
    edge,
    outcome: 'ok',
    code: undefined,
    degraded: undefined,
    attempts,
    durationMs,
    traceId: '0',
  }
}

function delivered(edge: string, event: string, lagMs: number): TelemetryEvent {
  const [service = ''] = edge.split('>')
  return { type: 'event.delivered', service, edge, event, id: '1', key: 'k', attempts: 1, lagMs }
}

const plan = {
  ...chain(['web', 'orders'], { deadline: '1s', maxAttempts: 3 }),
  mail: { subscribesTo: ['orders'] },
}

function mapWith(...telemetry: readonly AnyTelemetryEvent[]): SystemMap {
  return buildMap(buildSystem(plan), { observation: aggregateTelemetry(telemetry) })
}

function codes({ findings }: SystemMap): readonly string[] {
  return findings
    .filter(({ severity }) => severity !== 'note')
    .map(({ code, location }) => `${code} ${location}`)
}

test('call events are aggregated into counts, percentiles and attempts per edge', () => {
  const telemetry = Array.from({ length: 100 }, (_, index) =>
    callEvent('web>orders.get', index + 1, index < 10 ? 2 : 1),
  )
  const found = aggregateTelemetry(telemetry).calls.get('web>orders.get')

  assert.equal(found?.count, 100)
  assert.equal(found?.attemptsMean, 1.1)
  assert.equal(found?.attemptsMax, 2)
  assert.deepEqual(found?.outcomes, { ok: 100 })
  assert.ok(found.p50Ms >= 50 && found.p50Ms <= 51 && found.p99Ms >= 99 && found.p99Ms <= 101)
})

test('a fallback in the caller counts as degraded, but a degraded response from the callee does not', () => {
  const edge = 'web>orders.get'
  const calleeDegraded = { ...callEvent(edge, 1), degraded: 'fallback' } as const
  const callerFallback = { ...calleeDegraded, code: 'HF_CALL_TIMEOUT' } as const

  assert.equal(
    aggregateTelemetry([calleeDegraded, calleeDegraded, callerFallback]).calls.get(edge)?.degraded,
    1,
  )
})

test('deliveries, duplicates and dead letters are counted per event edge', () => {
  const edge = 'orders>mail'
  const found = aggregateTelemetry([
    delivered(edge, 'orders.sent', 40),
    { type: 'event.consumed', service: 'mail', edge, event: 'orders.sent', duplicate: true },
    { type: 'event.delivery_failed', service: 'orders', edge, event: 'orders.sent', attempts: 12 },
    { type: 'event.delivery_failed', service: 'orders', edge, event: 'orders.sent', retryInMs: 5 },
  ]).events.get('orders>mail.sent')

  assert.deepEqual(
    [found?.count, found?.duplicates, found?.dead, found?.attemptsMax],
    [1, 1, 1, 12],
  )
})

test('the order of events does not matter, and unrelated events are skipped', async () => {
  const telemetry = fc.array(
    fc.oneof(
      fc.integer({ min: 0, max: 9_999 }).map((ms) => callEvent('a>b.c', ms)),
      fc.integer({ min: 0, max: 9_999 }).map((ms) => delivered('a>b', 'a.sent', ms)),
      fc.constant({ type: 'lease', name: 'relay' }),
      fc.constant({ type: 'call.completed' }),
    ),
  )
  await fc.assert(
    fc.property(telemetry, (all) => {
      assert.deepEqual(aggregateTelemetry(all), aggregateTelemetry(all.toReversed()))
    }),
  )
})

test('quantile-is-never-underestimated: a quantile is never below the true one and at most 2 % above', async () => {
  const durations = fc.array(fc.double({ min: 0.01, max: 1e6, noNaN: true }), { minLength: 1 })
  await fc.assert(
    fc.property(durations, fc.constantFrom(0.01, 0.5, 0.99, 1), (all, fraction) => {
      const histogram = new Histogram()
      for (const each of all) histogram.add(each)
      const sorted = all.toSorted((a, b) => a - b)
      const exact = sorted[Math.ceil(fraction * all.length) - 1] ?? Number.NaN

      const found = histogram.quantile(fraction)

      assert.ok(found >= exact * (1 - 1e-9) && found <= exact * 1.02 * (1 + 1e-9))
    }),
  )
})

test('a declared edge that stays within its limits produces no findings', () => {
  assert.deepEqual(codes(mapWith(callEvent('web>orders.get', 400, 2))), [])
})

test('an observed edge that is not declared is reported', () => {
  const map = mapWith(callEvent('orders>bank.charge', 10), delivered('web>orders', 'web.sent', 5))

  assert.deepEqual(codes(map), [
    'undeclared-edge orders>bank.charge',
    'undeclared-edge web>orders.sent',
  ])
})

test('exceeding the deadline or the attempt limit is reported', () => {
  assert.deepEqual(codes(mapWith(callEvent('web>orders.get', 1_200))), [
    'limit-exceeded web>orders.get',
  ])
  assert.deepEqual(codes(mapWith(callEvent('web>orders.get', 10, 4))), [
    'limit-exceeded web>orders.get',
  ])
  assert.deepEqual(codes(mapWith(callEvent('web>orders.get', 1_010))), [])
})

test('a first-attempt timeout that most calls exceed is reported', () => {
  const telemetry = Array.from({ length: 20 }, () => callEvent('web>orders.get', 700, 2))

  assert.deepEqual(codes(mapWith(...telemetry)), ['first-attempt-too-short web>orders.get'])
})

test('a declared edge that was never used is reported as a note', () => {
  const { findings } = mapWith(callEvent('web>orders.get', 10))

  assert.deepEqual(
    findings.filter(({ code }) => code === 'unused-edge').map(({ location }) => location),
    ['orders>mail.sent'],
  )
})
