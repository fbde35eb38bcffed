/**
 * Builds the parts of PromQL queries from the metric definitions, so that rules and dashboards
 * cannot use a name that the services do not export.
 */
import {
  type Label,
  type Labels,
  type MetricKey,
  METRICS,
  prometheusLabel,
  prometheusName,
} from 'holdfast/internal'

/** Returns a selector such as `holdfast_calls_total{holdfast_system="shop"}`. */
export function select(metric: MetricKey, labels: Labels, suffix = ''): string {
  return `${prometheusName(METRICS[metric])}${suffix}${match(labels)}`
}

/** Returns label matchers in braces. An outcome with `|` matches any of its alternatives. */
export function match(labels: Labels): string {
  // The keys of `Labels` are labels.
  const matchers = (Object.entries(labels) as [Label, string][]).map(
    ([label, value]) =>
      `${prometheusLabel(label)}${label === 'outcome' && value.includes('|') ? '=~' : '='}${JSON.stringify(value)}`,
  )
  return `{${matchers.join(', ')}}`
}

/** Returns an aggregation such as `sum by (holdfast_edge) (…)`. */
export function aggregate(
  operator: 'sum' | 'max' | 'min',
  by: readonly Label[],
  query: string,
): string {
  return `${operator} by (${by.map(prometheusLabel).join(', ')}) (${query})`
}

/** Formats a period in the largest unit that divides it, such as `5m` or `3d`. */
export function formatPeriod(ms: number): string {
  const units = [
    ['d', 86_400_000],
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1_000],
  ] as const
  const [unit, size] = units.find(([, each]) => ms % each === 0) ?? ['ms', 1]
  return `${Math.round(ms / size)}${unit}`
}

/**
 * Returns the overdue events of each objective. Instances of one service report the same database,
 * so they are combined with `max`. The producer and the consumer hold different events.
 */
export function overdueEvents(labels: Labels): string {
  const ofService = aggregate('max', ['system', 'objective', 'service'], select('overdue', labels))
  return aggregate('sum', ['system', 'objective'], ofService)
}

/** Returns the bad events, or all events, of each objective in a period, with the overdue ones. */
export function objectiveEvents(which: 'bad' | 'all', labels: Labels, periodMs: number): string {
  const counter = select(
    'objectiveEvents',
    which === 'bad' ? { ...labels, outcome: 'bad' } : labels,
  )
  const increase = `increase(${counter}[${formatPeriod(periodMs)}])`
  const counted = aggregate('sum', ['system', 'objective'], increase)
  return `(${counted} + ${overdueEvents(labels)} or ${counted})`
}

/** Returns the fraction of bad events of each objective. Without events it has no value. */
export function badRatio(labels: Labels, periodMs: number): string {
  const all = objectiveEvents('all', labels, periodMs)
  return `${objectiveEvents('bad', labels, periodMs)} / (${all} > 0)`
}
