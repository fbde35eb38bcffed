/**
 * Sends metrics through OTLP, for applications that have no OpenTelemetry SDK of their own.
 *
 * Totals are aggregated in place, and an export that fails is dropped. A dead collector therefore
 * costs no memory, and the next export that succeeds has the full totals, unless deltas were asked for.
 */
import type { DataPoint, MetricData, ScopeMetrics } from '@opentelemetry/sdk-metrics'
import type { HoldfastError } from '../../base/errors/index.ts'
import { afterUnref, type Clock } from '../../base/world/index.ts'
import {
  BUCKETS_SECONDS,
  type GaugeValue,
  type Labels,
  MemorySink,
  METRICS,
  type StoredSeries,
  toAttributes,
} from '../../host/metrics/index.ts'
import { importExporter } from '../telemetry/exporter-packages.ts'
import {
  closeExporter,
  createResource,
  type Exporter,
  type Resource,
  SCOPE,
  sendBatch,
  toHrTime,
} from '../telemetry/otlp-export.ts'
import type { OtlpMetricsSettings } from './settings.ts'

/** The values of the SDK's enums. */
const TEMPORALITY = { delta: 0, cumulative: 1 } as const
const POINT_TYPE = { histogram: 0, gauge: 2, sum: 3 } as const
const DOUBLE = 1

type MetricExporter = Exporter<{ resource: Resource; scopeMetrics: ScopeMetrics[] }>

interface ExporterModule {
  readonly OTLPMetricExporter: new (connection: object) => MetricExporter
}

/** The service whose metrics are exported. */
export interface MetricSource {
  readonly attributes: Resource['attributes']
  readonly clock: Clock
  readonly measure: () => Promise<readonly GaugeValue[]>
  readonly onFailure: (error: unknown) => void
}

/** The periodic export of one service's metrics. */
export interface MetricExport {
  readonly sink: MemorySink
  /** Exports once more, for at most 3 seconds. It never rejects. */
  close(): Promise<void>
}

/**
 * Loads the exporter, and returns a function that starts the export of one service.
 *
 * @throws HF_CONFIG_INVALID (effect none), as `importExporter` does.
 */
export async function loadMetricExport(
  settings: OtlpMetricsSettings,
  onUnavailable: (error: HoldfastError) => void,
): Promise<((source: MetricSource) => MetricExport) | undefined> {
  const loaded = await importExporter<ExporterModule>('metrics', settings, onUnavailable)
  if (loaded === undefined) return undefined
  return (source) =>
    startExport(new loaded.OTLPMetricExporter(settings.connection), settings, source)
}

function startExport(
  exporter: MetricExporter,
  { intervalMs, temporality, connection }: OtlpMetricsSettings,
  { attributes, clock, measure, onFailure }: MetricSource,
): MetricExport {
  const sink = new MemorySink()
  const resource = createResource(attributes)
  let startMs = clock.wallMs()
  const send = async (): Promise<void> => {
    // The counters are still exported if the gauges cannot be measured.
    const gauges = await measure().catch(() => [])
    const endMs = clock.wallMs()
    const metrics = toMetrics(sink.series, gauges, { startMs, endMs, temporality })
    if (temporality === 'delta') {
      sink.reset()
      startMs = endMs
    }
    const batch = { resource, scopeMetrics: [{ scope: SCOPE, metrics }] }
    await sendBatch(exporter, batch, connection.timeoutMillis).catch(onFailure)
  }
  let sending: Promise<void> | undefined
  const tick = (): void => {
    cancel = afterUnref(intervalMs, tick)
    sending ??= send().finally(() => (sending = undefined))
  }
  let cancel = afterUnref(intervalMs, tick)
  return {
    sink,
    async close() {
      cancel()
      await closeExporter(exporter, Promise.all([sending, send()]))
    },
  }
}

/** The time that the totals cover. */
interface Period {
  readonly startMs: number
  readonly endMs: number
  readonly temporality: OtlpMetricsSettings['temporality']
}

function toMetrics(
  series: readonly StoredSeries[],
  gauges: readonly GaugeValue[],
  { startMs, endMs, temporality }: Period,
): MetricData[] {
  const toPoint = <T>(labels: Labels, value: T): DataPoint<T> => ({
    startTime: toHrTime(startMs),
    endTime: toHrTime(endMs),
    attributes: toAttributes(labels),
    value,
  })
  const metrics = Object.entries(METRICS).map(([key, { name, kind, unit, help }]): MetricData => {
    const descriptor = { name, description: help, unit, valueType: DOUBLE }
    const aggregationTemporality = TEMPORALITY[temporality]
    if (kind === 'gauge') {
      const dataPoints = gauges
        .filter(({ metric }) => metric === key)
        .map(({ labels, value }) => toPoint(labels, value))
      return { descriptor, aggregationTemporality, dataPointType: POINT_TYPE.gauge, dataPoints }
    }
    const stored = series.filter(({ metric }) => metric === key)
    if (kind === 'counter') {
      const dataPoints = stored.map(({ labels, sum }) => toPoint(labels, sum))
      const dataPointType = POINT_TYPE.sum
      return { descriptor, aggregationTemporality, dataPointType, isMonotonic: true, dataPoints }
    }
    const dataPoints = stored.flatMap(({ labels, sum, buckets: counts = [] }) => {
      const count = counts.reduce((total, each) => total + each, 0)
      const buckets = { boundaries: [...BUCKETS_SECONDS], counts: [...counts] }
      return count === 0 ? [] : [toPoint(labels, { sum, count, buckets })]
    })
    return { descriptor, aggregationTemporality, dataPointType: POINT_TYPE.histogram, dataPoints }
  })
  return metrics.filter(({ dataPoints }) => dataPoints.length > 0)
}
