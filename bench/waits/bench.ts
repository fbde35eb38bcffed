/** `waits`: the times that users wait for. Each row is a benchmark, so that it can be run alone. */
import assert from 'node:assert/strict'
import type { Benchmark, Metric, Sample, Subject } from '../method/benchmark.ts'
import { PREVIOUS } from '../method/previous-release.ts'
import { otherRows } from './other-rows.ts'
import { requiredRows } from './required-rows.ts'
import type { Line, Row } from './row.ts'

/** The rows by the names of their benchmarks. */
export const waitRows: ReadonlyMap<string, Row> = new Map(
  Object.entries({ ...requiredRows, ...otherRows }).map(([name, row]) => [`waits/${name}`, row]),
)

/** The benchmarks by name. */
export const waitBenchmarks: Readonly<Record<string, Benchmark>> = Object.fromEntries(
  [...waitRows].map(([name, row]) => [name, toBenchmark(row)]),
)

function toBenchmark(row: Row): Benchmark {
  const { description, lines, rounds = 3 } = row
  const names = lines.flatMap(({ subject = 'holdfast', against }) =>
    typeof against === 'string' ? [against, subject] : [subject],
  )
  const metrics = lines.flatMap(listMetrics)
  const [primary, ...others] = metrics.filter(
    (metric) => metric === metrics.find(({ name }) => name === metric.name),
  )
  return {
    description,
    metrics: [primary ?? assert.fail('A row needs a line.'), ...others],
    subjects: [...new Set(names)].map((name) => toSubject(name, row)),
    rounds,
    samplesPerRound: 1,
    usesPeers: true,
  }
}

function listMetrics({ label, metric, unit = 'ms', against }: Line): readonly Metric[] {
  const measured = [{ label, metric }, ...(typeof against === 'object' ? [against] : [])]
  return measured.map((each) => ({
    name: each.metric,
    unit: `${each.label}, ${unit}`,
    better: 'lower',
  }))
}

/** Version 0.4 is slow in these rows, so its first sample stands for all rounds. */
function toSubject(name: string, row: Row): Subject {
  return {
    name,
    role: name === PREVIOUS ? 'baseline' : name.startsWith('holdfast') ? 'other' : 'peer',
    async start(resources) {
      const sampler = await row.start({ subject: name, resources })
      let first: Promise<Sample> | undefined
      return name === PREVIOUS ? () => (first ??= sampler()) : sampler
    },
  }
}
