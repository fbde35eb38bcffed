import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TelemetryEvent } from '../../../../../src/core/telemetry/events.ts'
import { buildSystem } from '../../../../../test/support/map-systems.ts'
import { watchUndeclaredEdges } from './undeclared-edges.ts'

const system = buildSystem({
  web: { calls: { orders: {} } },
  orders: {},
  mail: { subscribesTo: ['orders'] },
})

function reportedEdges(events: readonly TelemetryEvent[]): readonly string[] {
  const names: string[] = []
  const watch = watchUndeclaredEdges(system, ({ name }) => names.push(name))
  for (const each of events) watch(each)
  return names
}

function callEvent(edge: string): TelemetryEvent {
  const [service = ''] = edge.split('>')
  const code = 'HF_CALL_UNDECLARED'
  const outcome = 'failed'
  return {
    type: 'call.completed',
    service,
    edge,
    outcome,
    code,
    degraded: undefined,
    attempts: 0,
    durationMs: 0,
    traceId: '0',
  }
}

function requestEvent(caller: string): TelemetryEvent {
  return {
    type: 'request.completed',
    service: 'orders',
    operation: 'orders.get',
    caller,
    status: 200,
    code: undefined,
    replayed: false,
    durationMs: 1,
    traceId: '0',
  }
}

test('an undeclared edge is reported once, however often it is used', () => {
  assert.deepEqual(reportedEdges([callEvent('orders>bank.pay'), callEvent('orders>bank.pay')]), [
    'orders>bank.pay',
  ])
})

test('an undeclared edge seen by both the caller and the callee is reported once', () => {
  assert.deepEqual(reportedEdges([callEvent('mail>orders.get'), requestEvent('mail')]), [
    'mail>orders.get',
  ])
})

test('declared edges and external clients are not reported', () => {
  assert.deepEqual(
    reportedEdges([callEvent('web>orders.get'), requestEvent('web'), requestEvent('anonymous')]),
    [],
  )
})
