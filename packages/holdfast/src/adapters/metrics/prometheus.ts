/**
 * Serves `/metrics` in the Prometheus text format, on a port that serves nothing else.
 */
import { ValueType } from '@opentelemetry/api'
import { PrometheusSerializer } from '@opentelemetry/exporter-prometheus'
import { emptyResource } from '@opentelemetry/resources'
import {
  AggregationTemporality,
  type DataPoint,
  DataPointType,
  type MetricData,
} from '@opentelemetry/sdk-metrics'
import {
  BUCKETS_SECONDS,
  type GaugeValue,
  type Labels,
  type MemorySink,
  type MetricDefinition,
  METRICS,
  prometheusName,
  type StoredSeries,
  toAttributes,
} from '../../host/metrics/index.ts'
import type { WireHandler } from '../../base/world/index.ts'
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
  // No prefix, timestamps, resource labels, `target_info` or scope labels: Prometheus labels targets.
  const serializer = new PrometheusSerializer(undefined, false, undefined, true, true)
  return async ({ method, path }) => {
    if (method !== 'GET' || path.split('?', 1)[0] !== '/metrics')
      return { status: 404, headers: {}, body: new Uint8Array() }
    const gauges = await measure()
    const metrics = Object.entries(METRICS).map(([key, definition]) =>
      toMetricData(
        definition,
        sink.series.filter(({ metric }) => metric === key),
        gauges.filter(({ metric }) => metric === key),
      ),
    )
    metrics.push(...measureProcess().map(toProcessData))
    const scope = { name: 'holdfast' }
    const text = serializer.serialize({
      resource: emptyResource(),
      scopeMetrics: [{ scope, metrics: metrics.filter((each) => each.dataPoints.length > 0) }],
    })
    return { status: 200, headers: HEADERS, body: new TextEncoder().encode(text) }
  }
}

function toMetricData(
  definition: MetricDefinition,
  stored: readonly StoredSeries[],
  gauges: readonly GaugeValue[],
): MetricData {
  const name = prometheusName(definition)
  const shared = {
    descriptor: { name, description: definition.help, unit: '', valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
  }
  if (definition.kind === 'gauge') {
    const dataPoints = gauges.map(({ labels, value }) => toDataPoint(labels, value))
    return { ...shared, dataPointType: DataPointType.GAUGE, dataPoints }
  }
  if (definition.kind === 'counter') {
    const dataPoints = stored.map(({ labels, sum }) => toDataPoint(labels, sum))
    return { ...shared, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints }
  }
  const boundaries = [...BUCKETS_SECONDS]
  const dataPoints = stored.map(({ labels, sum, buckets: counts = [] }) => {
    const count = counts.reduce((total, each) => total + each, 0)
    return toDataPoint(labels, { sum, count, buckets: { boundaries, counts } })
  })
  return { ...shared, dataPointType: DataPointType.HISTOGRAM, dataPoints }
}

function toProcessData({ name, help, value }: ProcessMetric): MetricData {
  const shared = {
    descriptor: { name, description: help, unit: '', valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
    dataPoints: [toDataPoint({}, value)],
  }
  return name.endsWith('_total')
    ? { ...shared, dataPointType: DataPointType.SUM, isMonotonic: true }
    : { ...shared, dataPointType: DataPointType.GAUGE }
}

function toDataPoint<T>(labels: Labels, value: T): DataPoint<T> {
  return { startTime: [0, 0], endTime: [0, 0], attributes: toAttributes(labels), value }
}
