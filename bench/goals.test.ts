import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Goal, goals, type Reached, reached } from './goals.ts'
import { benches } from './benches.ts'
import type { Report, Row, Table } from './method/report.ts'

const within = { value: 0.03, ratioToFloor: 0.1 }

function row(name: string, value: number, ratioToFloor: number | null = null): Row {
  return { name, role: 'peer', value, spread: 0, ratioToFloor, ratioToBestPeer: null, within }
}

const rows = [row('holdfast', 40, 0.5), row('hono', 60), row('holdfast over HTTP', 100)]
const table: Table = {
  name: 'us',
  unit: 'µs',
  better: 'less',
  isCompared: true,
  rows,
  exponent: 0.4,
  exponentWithin: 0.1,
}
const report: Report = {
  bench: 'call',
  question: 'how much',
  unit: 'µs',
  rows,
  tables: [table],
  rounds: 5,
  missing: [],
  noise: { cpus: 2, busyShare: 0, loopSpread: 0 },
  tookMs: 1,
}

function found(goal: Partial<Goal>): readonly [number, Reached['state']] | undefined {
  const whole: Goal = { text: '', bench: 'call', measure: 'us', of: 'value', because: '', ...goal }
  const [only] = reached([report], [whole])
  return only && [Number(only.found.toFixed(2)), only.state]
}

test('a goal is one number: a value, a ratio, a ratio to some row, or the power of a growth', () => {
  assert.deepEqual(found({ atMost: 42 }), [40, 'reached'])
  assert.deepEqual(found({ atMost: 38 }), [40, 'missed'])
  assert.deepEqual(found({ of: 'ratioToFloor', atLeast: 0.4 }), [0.5, 'reached'])
  assert.deepEqual(found({ of: { row: 'hono' }, atLeast: 1 }), [1.5, 'reached'])
  assert.deepEqual(found({ row: 'holdfast over HTTP', of: { row: 'hono' }, atLeast: 1 }), [
    0.6,
    'missed',
  ])
  assert.deepEqual(found({ of: 'exponent', atMost: 0.05 }), [0.4, 'missed'])
})

test('two rows are compared by what was taken within each round, and not by their figures', () => {
  const paired = {
    ...report,
    tables: [{ ...table, rows: [row('holdfast', 40, 0.5), row('hono', 40, 0.25)] }],
  }
  const goal = { text: '', bench: 'call', measure: 'us', of: { row: 'hono' }, because: '' }

  const [only] = reached([paired], [{ ...goal, atLeast: 1.8 }])

  assert.deepEqual([only?.found, only?.state], [2, 'open'])
})

test('a number on the wrong side of its bound is a miss, however unsure it is', () => {
  assert.deepEqual(found({ atMost: 39 }), [40, 'missed'])
})

test('a goal is open where its bound lies within what the number may be off', () => {
  assert.deepEqual(found({ atMost: 41 }), [40, 'open'])
  assert.deepEqual(found({ of: 'ratioToFloor', atLeast: 0.5 }), [0.5, 'open'])
  assert.deepEqual(found({ of: 'exponent', atMost: 0.45 }), [0.4, 'open'])
  assert.deepEqual(found({ row: 'hono', of: { row: 'holdfast' }, atLeast: 0.65 }), [0.67, 'open'])
})

test('a goal that the floor itself misses says so, and one that the floor reaches does not', () => {
  const floor: Row = { ...row('by hand', 50), role: 'floor' }
  const with50 = { ...report, tables: [{ ...table, rows: [...rows, floor] }] }
  const goal = { text: '', bench: 'call', measure: 'us', of: { row: 'hono' }, because: '' }

  const [hard, easy] = reached(
    [with50],
    [
      { ...goal, atLeast: 2 },
      { ...goal, atLeast: 1.1 },
    ],
  )

  assert.deepEqual([hard?.state, hard?.floor], ['missed', 1.2])
  assert.deepEqual([easy?.state, easy?.floor], ['reached', undefined])
})

test('what was not measured is neither reached nor missed', () => {
  assert.equal(found({ bench: 'sim' }), undefined)
  assert.equal(found({ measure: 'ns' }), undefined)
  assert.equal(found({ of: { row: 'absent' } }), undefined)
  assert.equal(found({ of: 'ratioToBestPeer' }), undefined)
})

test('every goal has a bound, a reason for the day it is missed, and a bench that exists', () => {
  for (const { text, bench, atMost, atLeast, because } of goals) {
    assert.ok(benches.has(bench), bench)
    assert.ok((atMost === undefined) !== (atLeast === undefined), text)
    assert.notEqual(because, '', text)
  }
})
