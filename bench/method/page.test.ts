import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { benchmarks } from '../benchmarks.ts'
import { comparisons } from '../comparisons.ts'
import { targets } from '../targets.ts'
import { updateWaits } from '../waits/page.ts'
import {
  type Comparison,
  renderComparisonChart,
  type Target,
  updateComparisons,
  updateTargets,
} from './page.ts'
import { CHART_FILE, PAGE_FILE, readResults, type Results, TARGETS_FILE } from './results.ts'

const page = readFileSync(PAGE_FILE, 'utf8')

const target: Target = {
  description: 'CPU',
  benchmark: 'call',
  metric: 'cpu',
  subject: 'holdfast',
  reference: 'baseline',
  bound: { atMost: 1.25 },
}

function results(cpu: readonly number[]): Results {
  return {
    call: {
      commit: 'abc1234',
      machine: 'a laptop',
      metrics: [{ name: 'cpu', unit: 'µs', better: 'lower' }],
      subjects: [
        { name: 'holdfast', role: 'other', values: { cpu } },
        { name: 'bare', role: 'baseline', values: { cpu: [100, 100, 100] } },
      ],
    },
  }
}

function row(of: Target, saved: Results): string | undefined {
  return /^\| `call` \| CPU \| (.*) \|$/m.exec(updateTargets(page, [of], saved))?.[1]
}

test('a target without a saved result is shown as not measured', () => {
  assert.equal(row(target, {}), '≤ 1.25× | - | not measured')
  assert.equal(row({ ...target, subject: 'new' }, results([1, 1, 1])), '≤ 1.25× | - | not measured')
})

test('an upper bound is compared with the cost relative to the reference', () => {
  assert.equal(row(target, results([110, 120, 100])), '≤ 1.25× | 1.1 (1 to 1.2) | met')
  assert.equal(row(target, results([130, 140, 100])), '≤ 1.25× | 1.3 (1 to 1.4) | **missed**')
  assert.match(row(target, results([110, 140, 100])) ?? '', /met, but not in every round$/)
})

test('a lower bound is compared with the advantage over the reference', () => {
  const twice = { ...target, bound: { atLeast: 2 } }

  assert.equal(row(twice, results([25, 25, 25])), '≥ 2× | 4 | met')
  assert.equal(row(twice, results([400, 400, 400])), '≥ 2× | 0.25 | **missed**')
})

test('a comparison shows throughput as an advantage, and CPU time as a cost', () => {
  const comparison: Comparison = {
    title: 'A call',
    benchmark: 'call',
    rate: 'cpu',
    cpu: 'cpu',
    rows: [
      { label: 'by hand', subject: 'holdfast', reference: 'baseline' },
      { label: 'a peer', subject: 'holdfast', reference: 'best peer' },
    ],
  }
  const saved = results([200, 200, 200])

  const updated = updateComparisons(page, [comparison], saved)

  assert.ok(
    updated.includes('| A call | by hand | 0.5 | 2 |\n|  | a peer | not measured | not measured |'),
  )
  assert.match(renderComparisonChart([comparison], saved), />0\.50×<.*>not measured</s)
})

test('every target and comparison names an existing benchmark, metric and subjects', () => {
  const compared = comparisons.flatMap(({ title, benchmark, rate, cpu, rows }) =>
    rows.flatMap((each) =>
      [rate, cpu].map((metric) => ({ ...each, description: title, benchmark, metric })),
    ),
  )
  for (const { description, benchmark, metric, subject, reference } of [...targets, ...compared]) {
    const { metrics = [], subjects = [] } = benchmarks.get(benchmark) ?? {}
    const names = new Set([...metrics, ...subjects].map(({ name }) => name))
    const needed = [metric, subject, ...(typeof reference === 'object' ? [reference.subject] : [])]

    assert.deepEqual(
      needed.filter((name) => !names.has(name)),
      [],
      description,
    )
  }
})

const withoutPadding = (text: string): string => text.replaceAll(/ +|-{3,}/g, '')

test('both pages match the saved results', () => {
  const ofTargets = readFileSync(TARGETS_FILE, 'utf8')
  const expected =
    updateComparisons(updateWaits(page, readResults()), comparisons, readResults()) +
    updateTargets(ofTargets, targets, readResults())

  assert.equal(
    withoutPadding(page + ofTargets),
    withoutPadding(expected),
    'Run `npm run bench -- page`.',
  )
  assert.equal(
    readFileSync(CHART_FILE, 'utf8'),
    renderComparisonChart(comparisons, readResults()),
    'Run `npm run bench -- page`.',
  )
})
