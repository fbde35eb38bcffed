import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildSystem } from '../../support/map-systems.ts'
import { type AnyTelemetryEvent } from '../../../packages/dev/src/map/observed/aggregate.ts'
import { observedTable } from '../../../tools/observed-table.ts'
import { buildMap } from '../../../packages/dev/src/map/system-map.ts'
import { aggregateTelemetry } from '../../support/aggregate-telemetry.ts'

const plan = {
  web: { calls: { orders: {} } },
  orders: {},
  mail: { subscribesTo: ['orders', 'web'] },
}

function rows(telemetry: readonly AnyTelemetryEvent[]): readonly string[] {
  const table = observedTable(
    buildMap(buildSystem(plan), { observation: aggregateTelemetry(telemetry) }),
  )
  const widths = new Set(table.split('\n').map(({ length }) => length))
  assert.equal(widths.size, 1, 'all lines must have the same width')
  return table.split('\n').map((line) => line.replaceAll(/ +/g, ' '))
}

test('the table has a row for each call, each consumer and each undeclared edge', () => {
  const delivered = {
    type: 'event.delivered',
    edge: 'orders>mail',
    event: 'orders.sent',
    lagMs: 50,
  }
  const redelivered = {
    type: 'event.consumed',
    edge: 'web>mail',
    event: 'web.sent',
    duplicate: true,
  }
  const called = {
    type: 'call.completed',
    edge: 'web>orders.get',
    outcome: 'ok',
    attempts: 2,
    durationMs: 9,
  }
  const failed = { ...called, outcome: 'unknown', durationMs: 30 }
  const undeclared = { ...called, edge: 'mail>web.get' }

  assert.deepEqual(rows([delivered, redelivered, called, failed, undeclared]).slice(2), [
    '| `web ==get==> orders` | deadline 1 s, up to 3 attempts | max 30 ms; 2 attempts; 50.00 % of 2 completed |',
    '| `~~sent~~> mail` | at least once, ordered by key | max lag 50 ms; 1 delivered; 1 duplicate ignored |',
    '| `mail ..get..> web` | **undeclared** | 1 observed |',
  ])
})

test('an edge without telemetry is marked as not observed', () => {
  assert.match(rows([])[2] ?? '', /deadline 1 s, up to 3 attempts \| not observed/)
})
