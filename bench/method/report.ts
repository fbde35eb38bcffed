/**
 * Computes ratios from a run and formats them for the terminal and for `--json`.
 *
 * A ratio above 1 always means that the subject is better than the reference, whatever the unit. Ratios are computed
 * within each round, so a round in which the machine was slow for both subjects does not distort them.
 */
import type { Metric } from './benchmark.ts'
import type { Run, Series } from './rounds.ts'
import { summarize, type Summary } from './statistics.ts'

/** What a subject is compared with. */
export type Reference = 'baseline' | 'best peer' | { readonly subject: string }

/** Returns how many times better `subject` is than the reference, or `undefined` if they cannot be compared. */
export function ratio(
  run: Run,
  metric: Metric,
  subject: Series,
  reference: Reference,
): Summary | undefined {
  const values = subject.values[metric.name]
  if (values === undefined) return undefined
  const ratios = run.subjects
    .filter((other) => matches(other, reference))
    .flatMap((other) => {
      const otherValues = other.values[metric.name]
      // A metric that can be negative, such as heap growth, has no meaningful ratio.
      if (otherValues === undefined || Math.min(...values, ...otherValues) < 0) return []
      return summarize(
        values.map((value, index) => divide(metric, value, otherValues[index] ?? Number.NaN)),
      )
    })
  return ratios.toSorted((a, b) => a.median - b.median)[0]
}

function matches({ name, role }: Series, reference: Reference): boolean {
  if (reference === 'baseline') return role === 'baseline'
  return reference === 'best peer' ? role === 'peer' : name === reference.subject
}

function divide({ better }: Metric, value: number, reference: number): number {
  if (value === reference) return 1
  return better === 'higher' ? value / reference : reference / value
}

/** One subject in the `--json` output. A ratio is null if there is no reference or the ratio is infinite. */
export interface JsonRow {
  readonly name: string
  /** The median of the rounds. */
  readonly value: number
  readonly min: number
  readonly max: number
  /** Half of the range, as a fraction of `value`. */
  readonly spread: number | null
  readonly ratioToBaseline: number | null
  readonly ratioToBestPeer: number | null
}

/** Returns the primary metric in the shape that `--json` prints. Scripts depend on this shape. */
export function toJson(bench: string, run: Run): { bench: string; unit: string; rows: JsonRow[] } {
  const [metric] = run.metrics
  const rows = run.subjects.map((subject): JsonRow => {
    const { median, min, max } = summarize(subject.values[metric.name] ?? [])
    return {
      name: subject.name,
      value: round(median),
      min: round(min),
      max: round(max),
      spread: finiteOrNull((max - min) / 2 / median),
      ratioToBaseline: finiteOrNull(ratio(run, metric, subject, 'baseline')?.median),
      ratioToBestPeer: finiteOrNull(ratio(run, metric, subject, 'best peer')?.median),
    }
  })
  return { bench, unit: metric.unit, rows }
}

function finiteOrNull(value: number | undefined): number | null {
  return value !== undefined && Number.isFinite(value) ? round(value) : null
}

/** Rounds to four significant digits. */
export function round(value: number): number {
  return Number(value.toPrecision(4))
}

/** Formats a summary as the median followed by the range, such as `1.2 (1.1 to 1.4)`. */
export function formatSummary({ median, min, max }: Summary): string {
  const [middle, low, high] = [median, min, max].map((value) =>
    value.toLocaleString('en-US', { maximumSignificantDigits: 3 }),
  )
  return low === high ? `${middle}` : `${middle} (${low} to ${high})`
}

/** Renders one table per metric. */
export function renderText(run: Run): string {
  return run.metrics.map((metric) => renderTable(run, metric)).join('\n\n')
}

function renderTable(run: Run, metric: Metric): string {
  const header = ['subject', 'median (range)', 'ratio to baseline', 'ratio to best peer']
  const rows = run.subjects.flatMap((subject) => {
    const values = subject.values[metric.name]
    if (values === undefined) return []
    const summaries = [
      summarize(values),
      ratio(run, metric, subject, 'baseline'),
      ratio(run, metric, subject, 'best peer'),
    ]
    return [[subject.name, ...summaries.map((each) => (each ? formatSummary(each) : '-'))]]
  })
  const table = [header, ...rows]
  const width = (column: number): number =>
    Math.max(...table.map((row) => row[column]?.length ?? 0))
  const lines = table.map((row) => row.map((cell, column) => cell.padEnd(width(column))).join('  '))
  return [
    `${metric.unit} (${metric.better} is better)`,
    ...lines.map((line) => `  ${line.trimEnd()}`),
  ].join('\n')
}
