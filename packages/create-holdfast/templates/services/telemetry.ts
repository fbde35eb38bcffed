// Sends traces and metrics to the collector at OTEL_EXPORTER_OTLP_ENDPOINT.
import { context, diag, DiagConsoleLogger, DiagLogLevel, metrics, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { OTLPMetricExporter } from '@opentelemetry/exporter-metrics-otlp-proto'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-proto'
import {
  defaultResource,
  detectResources,
  envDetector,
  serviceInstanceIdDetector,
} from '@opentelemetry/resources'
import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics'
import {
  BatchSpanProcessor,
  ParentBasedSampler,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from '@opentelemetry/sdk-trace'

// OTEL_SERVICE_NAME names the process. The instance ID keeps the counters of its replicas apart.
const detectors = [serviceInstanceIdDetector, envDetector]
const resource = defaultResource().merge(detectResources({ detectors }))

const tracerProvider = new TracerProvider({
  resource,
  sampler: new ParentBasedSampler({ root: new TraceIdRatioBasedSampler(readSampledFraction()) }),
  spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter() })],
})
const meterProvider = new MeterProvider({
  resource,
  readers: [new PeriodicExportingMetricReader({ exporter: new OTLPMetricExporter() })],
})

diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.ERROR)
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
trace.setGlobalTracerProvider(tracerProvider)
metrics.setGlobalMeterProvider(meterProvider)

/** As OpenTelemetry specifies, an invalid value is reported and ignored. */
function readSampledFraction(): number {
  const fraction = Number(process.env['OTEL_TRACES_SAMPLER_ARG']?.trim() || 1)
  if (fraction >= 0 && fraction <= 1) return fraction
  console.warn('OTEL_TRACES_SAMPLER_ARG is ignored, because it is not a number from 0 to 1.')
  return 1
}

/** Sends the remaining spans and metrics. An unreachable collector does not fail the shutdown. */
export async function shutdown(): Promise<void> {
  await Promise.allSettled([tracerProvider.shutdown(), meterProvider.shutdown()])
}
