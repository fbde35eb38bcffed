/**
 * Sends metrics through OTLP, for applications that have no OpenTelemetry SDK of their own.
 *
 * Totals are aggregated in place, and an export that fails is dropped. A dead collector therefore
 * costs no memory, and the next export that succeeds has the full totals.
 */
import { randomUUID } from 'node:crypto'
import {
  detectResources,
  defaultResource,
  envDetector,
  resourceFromAttributes,
} from '@opentelemetry/resources'
import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics'
import type { OtlpMetricsSettings } from './settings.ts'

/** The SDK's default of 2,000 series would merge the operations of a large system. */
const SERIES_PER_METRIC_MAX = 100_000

/** Creates a provider that is not registered globally. */
export async function createOtlpProvider(
  { url, protocol, headers, intervalMs }: OtlpMetricsSettings,
  { namespace, name }: { readonly namespace: string; readonly name: string },
): Promise<MeterProvider> {
  const { OTLPMetricExporter } =
    protocol === 'http/json'
      ? await import('@opentelemetry/exporter-metrics-otlp-http')
      : await import('@opentelemetry/exporter-metrics-otlp-proto')
  const reader = new PeriodicExportingMetricReader({
    exporter: new OTLPMetricExporter({ url, headers }),
    exportIntervalMillis: intervalMs,
    cardinalityLimits: { default: SERIES_PER_METRIC_MAX },
  })
  // Without an instance ID, the counters of different instances would overwrite each other.
  const identity = {
    'service.namespace': namespace,
    'service.name': name,
    'service.instance.id': randomUUID(),
  }
  const resource = defaultResource()
    .merge(resourceFromAttributes(identity))
    .merge(detectResources({ detectors: [envDetector] }))
  return new MeterProvider({ resource, readers: [reader] })
}
