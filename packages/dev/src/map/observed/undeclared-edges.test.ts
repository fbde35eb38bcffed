/**
 * Tests for detecting undeclared edges from caller telemetry, callee telemetry and network traffic.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildSystem } from '../../../../../test/support/map-systems.ts'
import { findUndeclaredEdges } from './undeclared-edges.ts'
import { buildGraph } from '../graph.ts'
import { type AnyTelemetryEvent, TelemetryAggregator } from './aggregate.ts'

const graph = buildGraph(
  buildSystem({ web: { calls: { orders: {} } }, orders: {}, mail: { subscribesTo: ['orders'] } }),
)

function findUndeclared(
  telemetry: readonly AnyTelemetryEvent[],
  links: readonly string[] = [],
): readonly string[] {
  const aggregator = new TelemetryAggregator()
  for (const each of telemetry) aggregator.record(each)
  for (const each of links) aggregator.recordLink(each)
  return findUndeclaredEdges(graph, aggregator.observation()).map(
    ({ kind, name }) => `${kind} ${name}`,
  )
}

function served(caller: string, operation: string): AnyTelemetryEvent {
  return { type: 'request.completed', service: 'orders', caller, operation, durationMs: 1 }
}

test('an undeclared call is detected from caller telemetry', () => {
  assert.deepEqual(
    findUndeclared([{ type: 'call.completed', edge: 'orders>bank.charge', attempts: 1 }]),
    ['call orders>bank.charge'],
  )
})

test('an undeclared call is detected from callee telemetry', () => {
  assert.deepEqual(findUndeclared([served('mail', 'orders.get')]), ['call mail>orders.get'])
})

test('traffic between services with no declared edge is detected from the network', () => {
  assert.deepEqual(findUndeclared([], ['mail>web', 'web>orders', 'orders>mail']), ['call mail>web'])
})

test('an undeclared edge is reported once, from the most detailed source', () => {
  const called = { type: 'call.completed', edge: 'mail>orders.get', attempts: 1 }

  assert.deepEqual(findUndeclared([called, served('mail', 'orders.get')], ['mail>orders']), [
    'call mail>orders.get',
  ])
})

test('declared-edges-are-never-reported, outside-calls-are-never-reported: declared edges and external callers are not reported', () => {
  const declared = { type: 'call.completed', edge: 'web>orders.get', attempts: 1 }
  const outside = { type: 'call.completed', edge: 'client>web.get', attempts: 1 }

  assert.deepEqual(
    findUndeclared([declared, outside, served('anonymous', 'orders.get')], ['client>web']),
    [],
  )
})

test('an undeclared event is reported even if its producer is outside the system', () => {
  const consumed = { type: 'event.consumed', service: 'web', edge: 'bank>web', event: 'bank.paid' }

  assert.deepEqual(findUndeclared([consumed]), ['event bank>web.paid'])
})
