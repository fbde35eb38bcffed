/**
 * Starts OpenTelemetry's automatic instrumentation: 10% of traces and all metrics, exported with OTLP.
 * It must run before the instrumented modules are loaded, and they must be loaded with `require`.
 */
import { createRequire } from 'node:module'

/** Returns the `require` with which to load instrumented modules. */
export function instrument(collector) {
  Object.assign(process.env, {
    OTEL_EXPORTER_OTLP_ENDPOINT: collector,
    OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
    OTEL_TRACES_SAMPLER_ARG: '0.1',
    OTEL_NODE_RESOURCE_DETECTORS: 'env',
    // Like Holdfast, the peer writes its logs to standard output only.
    OTEL_LOGS_EXPORTER: 'none',
  })
  const require = createRequire(import.meta.url)
  // oxlint-disable-next-line import/no-unassigned-import -- loading it starts the SDK.
  require('@opentelemetry/auto-instrumentations-node/register')
  return require
}
