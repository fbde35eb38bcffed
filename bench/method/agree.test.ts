import assert from 'node:assert/strict'
import { test } from 'node:test'
import { agreementOf } from './agree.ts'
import type { Report, Row, Table } from './report.ts'
import { agreementText } from './text.ts'

const within = { ratioToFloor: 0.05, ratioToBestPeer: 0.05 }

function row(name: string, ratioToFloor: number, ratioToBestPeer: number | null): Row {
  return { name, role: 'peer', value: 1, spread: 0, ratioToFloor, ratioToBestPeer, within }
}

function run(rows: readonly Row[], isCompared = true): Report {
  const table: Table = { name: 'us', unit: 'µs per call', better: 'less', isCompared, rows }
  const noise = { cpus: 2, busyShare: 0, loopSpread: 0 }
  const rest = { rows, tables: [table], rounds: 5, missing: [], noise, tookMs: 1 }
  return { bench: 'call', question: 'how much', unit: 'µs per call', ...rest }
}

test('A2: the row in which the runs differ most is named, with the ratio and by how much', () => {
  const runs = [
    run([row('holdfast', 0.5, 1), row('hono', 0.8, 1)]),
    run([row('holdfast', 0.55, 1.02), row('hono', 0.9, 1)]),
    run([row('holdfast', 0.5, 0.98), row('hono', 1, 1)]),
  ]

  const { worst, worstShare, unsteady, runs: count } = agreementOf(runs)

  assert.equal(count, 3)
  assert.equal(worst, 'hono, µs per call, to the floor')
  assert.equal(worstShare.toFixed(3), '0.250')
  assert.deepEqual(unsteady, ['hono, µs per call, to the floor: 25 %'])
})

test('A1: the headline counts though it is shown only, and nothing else that is', () => {
  const runs = [run([row('holdfast', 0.5, 1)], false), run([row('holdfast', 1, 1)], false)]

  const { ratios, worstShare } = agreementOf(
    runs.map((each) => ({ ...each, tables: [...each.tables, ...each.tables] })),
  )

  assert.deepEqual([ratios, worstShare], [2, 1])
})

test('A3: a ratio that one run does not know well disagrees all the same', () => {
  const open = { ...row('holdfast', 1, 3), within: { ratioToFloor: 0.2, ratioToBestPeer: 0.05 } }

  const { unsteady } = agreementOf([run([row('holdfast', 0.5, 3)]), run([open])])

  assert.deepEqual(unsteady, ['holdfast, µs per call, to the floor: 100 %'])
})

test('A4: a column that is never compared is counted apart, and that is said', () => {
  const steady = run([row('holdfast', 0.5, 1)])
  const withTail = (ratio: number): Report => {
    const rows = [row('holdfast', ratio, 1)]
    const tail: Table = {
      name: 'p99',
      unit: 'ms',
      column: 'p99',
      better: 'less',
      isCompared: false,
      rows,
    }
    return { ...steady, tables: [...steady.tables, tail] }
  }

  const agreement = agreementOf([withTail(1), withTail(2)])

  assert.deepEqual(agreement.others?.unsteady, ['holdfast, ms, to the floor: 100 %'])
  assert.match(agreementText(agreement), /on 2 of 2 ratios.*never compared, on 1 of 2\.$/)
})

test('who reaches nothing in each run agrees, and who does so in one does not', () => {
  const [none, some] = [run([row('fastify', 0, null)]), run([row('fastify', 0.1, null)])]

  assert.deepEqual(agreementOf([none, none]).unsteady, [])
  assert.equal(agreementOf([none, some]).unsteady.length, 1)
})
