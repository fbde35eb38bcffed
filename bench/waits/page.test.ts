import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Run } from '../method/rounds.ts'
import { renderLine } from './page.ts'

const run: Run = {
  metrics: [{ name: 'ms', unit: 'ms', better: 'lower' }],
  subjects: [
    { name: 'dbos', role: 'peer', values: { ms: [10, 20, 10] } },
    { name: 'holdfast', role: 'other', values: { ms: [20, 40, 50], startMs: [40, 40, 50] } },
  ],
}
const wait = { label: 'A wait', metric: 'ms' }

test('a verdict follows from the median of the ratios within each round', () => {
  assert.equal(
    renderLine({ ...wait, against: 'dbos', required: 2, target: 1 }, run),
    '| A wait | 40 ms | DBOS: 10 ms | 2 (2 to 5) | ≤ 2: met | ≤ 1: **missed** |',
  )
})

test('a line can be compared with another metric, or bound by itself', () => {
  assert.equal(
    renderLine({ ...wait, against: { metric: 'startMs', label: 'A start' } }, run),
    '| A wait | 40 ms | A start: 40 ms | 1 (0.5 to 1) |',
  )
  assert.equal(
    renderLine({ ...wait, target: 30 }, run),
    '| A wait | 40 ms |  |  |  | ≤ 30 ms: **missed** |',
  )
})

test('a line whose reference was not measured has no verdict', () => {
  assert.equal(
    renderLine({ ...wait, against: 'pg-boss', required: 4 }, run),
    '| A wait | 40 ms | pg-boss: not measured |  | ≤ 4 |  |',
  )
})
