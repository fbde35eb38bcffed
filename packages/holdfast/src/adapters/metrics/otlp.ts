/**
 * Sends metrics through OTLP, for applications that have no OpenTelemetry SDK of their own.
 *
 * Totals are aggregated in place, and an export that fails is dropped. A dead collector therefore
 * costs no memory, and the next export that succeeds has the full totals.
 */
import { defaultResource, resourceFromAttributes } from '@opentelemetry/resources'
import {
  AggregationTemporality,
  InstrumentType,
  MeterProvider,
  PeriodicExportingMetricReader,
  type PushMetricExporter,
} from '@opentelemetry/sdk-metrics'
import type { OtlpMetricsSettings } from './settings.ts'

/** The SDK's default of 2,000 series would merge the operations of a large service. */
const SERIES_PER_METRIC_MAX = 100_000

/** Creates the provider of one service. It is not registered globally. */
export async function createOtlpProvider(
  { protocol, intervalMs, ...connection }: OtlpMetricsSettings,
  attributes: Readonly<Record<string, string>>,
  onFailure: (error: unknown) => void,
): Promise<MeterProvider> {
  const { OTLPMetricExporter } =
    protocol === 'http/json'
      ? await import('@opentelemetry/exporter-metrics-otlp-http')
      : await import('@opentelemetry/exporter-metrics-otlp-proto')
  const exporter = new OTLPMetricExporter(connection)
  // The SDK reports a failed export only to its diagnostic logger, which is off by default.
  const reporting: PushMetricExporter = {
    export: (metrics, done) =>
      exporter.export(metrics, (result) => {
        done(result)
        if (result.error !== undefined) onFailure(result.error)
      }),
    // With cumulative temporality, the SDK repeats the last value of a gauge that is not observed.
    selectAggregationTemporality: (type) =>
      type === InstrumentType.OBSERVABLE_GAUGE
        ? AggregationTemporality.DELTA
        : exporter.selectAggregationTemporality(type),
    forceFlush: async () => exporter.forceFlush(),
    shutdown: async () => exporter.shutdown(),
  }
  const reader = new PeriodicExportingMetricReader({
    exporter: reporting,
    exportIntervalMillis: intervalMs,
    cardinalityLimits: { default: SERIES_PER_METRIC_MAX },
  })
  const own = resourceFromAttributes(attributes)
  return new MeterProvider({ resource: defaultResource().merge(own), readers: [reader] })
}
