import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metric, Role } from './benchmark.ts'
import { toJson } from './report.ts'
import type { Run } from './rounds.ts'

function run(better: Metric['better'], ...rows: readonly [string, Role, number[]][]): Run {
  return {
    metrics: [{ name: 'x', unit: 'units', better }],
    subjects: rows.map(([name, role, x]) => ({ name, role, values: { x } })),
  }
}

test('the JSON output reports the primary metric with its median, range and ratios', () => {
  const { rows, ...header } = toJson(
    'events',
    run(
      'higher',
      ['holdfast', 'other', [100, 200, 300]],
      ['holdfast, batch', 'other', [400, 800, 1_200]],
      ['slow', 'peer', [10, 20, 30]],
      ['fast', 'peer', [50, 100, 150]],
      ['hand-written', 'baseline', [400, 800, 1_200]],
    ),
  )

  assert.deepEqual(header, { bench: 'events', unit: 'units' })
  assert.deepEqual(rows[0], {
    name: 'holdfast',
    value: 200,
    min: 100,
    max: 300,
    spread: 0.5,
    ratioToBaseline: 0.25,
    ratioToBestPeer: 2,
  })
  assert.equal(rows[1]?.ratioToBestPeer, 8)
})

test('ratios are computed within each round, and a lower cost gives a ratio above 1', () => {
  const costs = run('lower', ['holdfast', 'other', [1, 10, 4]], ['peer', 'peer', [2, 20, 4]])

  const [row] = toJson('call', costs).rows

  assert.equal(row?.ratioToBestPeer, 2)
  assert.equal(row?.ratioToBaseline, null)
})

test('a metric with a negative value has no ratio', () => {
  const growth = run('lower', ['holdfast', 'other', [1, -1, 1]], ['peer', 'peer', [2, 2, 2]])

  assert.equal(toJson('growth', growth).rows[0]?.ratioToBestPeer, null)
})
