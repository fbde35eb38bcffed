/**
 * Serves `/metrics` in the Prometheus text format, on a port that serves nothing else.
 *
 * @see https://prometheus.io/docs/instrumenting/exposition_formats/
 */
import {
  BUCKETS_SECONDS,
  type MetricDefinition,
  METRICS,
  prometheusName,
  toAttributes,
} from '../definitions.ts'
import type { GaugeValue } from '../gauges.ts'
import type { MemorySink, StoredSeries } from '../memory-sink.ts'
import type { WireHandler } from '../../base/world/network.ts'
import type { ProcessMetric } from './process-metrics.ts'

const HEADERS = {
  'content-type': 'text/plain; version=0.0.4; charset=utf-8',
  'cache-control': 'no-store',
}

/** Creates the handler of the metrics port. */
export function createPrometheusHandler(
  sink: MemorySink,
  measure: () => Promise<readonly GaugeValue[]>,
  measureProcess: () => readonly ProcessMetric[],
): WireHandler {
  return async ({ method, path }) => {
    if (method !== 'GET' || path.split('?', 1)[0] !== '/metrics')
      return { status: 404, headers: {}, body: new Uint8Array() }
    const gauges = await measure()
    const own = Object.entries(METRICS).map(([key, definition]) => {
      const name = prometheusName(definition)
      return formatMetric({ ...definition, name }, [
        ...sink.series.flatMap((each) => (each.metric === key ? formatSeries(name, each) : [])),
        ...gauges.flatMap(({ metric, labels, value }) =>
          metric === key ? formatSample(name, toAttributes(labels), value) : [],
        ),
      ])
    })
    const ofProcess = measureProcess().map(({ name, help, value }) => {
      const kind = name.endsWith('_total') ? 'counter' : 'gauge'
      return formatMetric({ name, help, kind }, [formatSample(name, {}, value)])
    })
    const text = [...own, ...ofProcess].join('')
    return { status: 200, headers: HEADERS, body: new TextEncoder().encode(text) }
  }
}

function formatMetric(
  { name, help, kind }: Omit<MetricDefinition, 'unit'>,
  samples: readonly string[],
): string {
  if (samples.length === 0) return ''
  return `# HELP ${name} ${escapeText(help)}\n# TYPE ${name} ${kind}\n${samples.join('')}`
}

function formatSeries(name: string, { labels, sum, buckets }: StoredSeries): readonly string[] {
  const attributes = toAttributes(labels)
  if (buckets === undefined) return [formatSample(name, attributes, sum)]
  // In Prometheus, a bucket also counts the values of all lower buckets.
  let count = 0
  const cumulative = buckets.map((inBucket, index) => {
    count += inBucket
    const le = formatNumber(BUCKETS_SECONDS[index] ?? Infinity)
    return formatSample(`${name}_bucket`, { ...attributes, le }, count)
  })
  return [
    formatSample(`${name}_count`, attributes, count),
    formatSample(`${name}_sum`, attributes, sum),
    ...cumulative,
  ]
}

function formatSample(
  name: string,
  attributes: Readonly<Record<string, string>>,
  value: number,
): string {
  const labels = Object.entries(attributes).map(
    ([key, text]) => `${key.replaceAll('.', '_')}="${escapeText(text).replaceAll('"', '\\"')}"`,
  )
  return `${name}${labels.length === 0 ? '' : `{${labels.join(',')}}`} ${formatNumber(value)}\n`
}

function formatNumber(value: number): string {
  return value === Infinity ? '+Inf' : value === -Infinity ? '-Inf' : String(value)
}

function escapeText(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}
