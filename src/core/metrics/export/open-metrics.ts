/**
 * Connects a process to the Prometheus port and to the application's OpenTelemetry SDK.
 * Without either, nothing is recorded.
 */
import type { GaugeValue } from '../gauges.ts'
import { MemorySink } from '../memory-sink.ts'
import type { Environment } from '../../model/dependency.ts'
import type { TelemetryListener } from '../../telemetry/events.ts'
import { findRegistrations } from '../../telemetry/process/application-sdk.ts'
import { readMetricsAddress } from '../../telemetry/process/settings.ts'
import { createMeterSink } from './meter-sink.ts'
import { ProcessMetrics } from './process-metrics.ts'
import type { MetricSink } from '../series.ts'
import { nodeClock } from '../../base/world/node.ts'

/** The process whose metrics are reported. */
export interface MetricsOptions {
  readonly environment: Environment
  /** The address of the port, unless `HOLDFAST_METRICS_HOST` is set. */
  readonly defaultHost: string
  /** Creates all series in `sink`, and returns the listener that updates them. */
  readonly createRecorder: (sink: MetricSink) => TelemetryListener
}

/** The metrics of a process. */
export interface Metrics {
  /** Returns a listener that records each event and passes it on to `next`. */
  tap(next: TelemetryListener): TelemetryListener
  /** Starts to report gauges, which come from `measure`. */
  observe(measure: () => Promise<readonly GaugeValue[]>): void
}

/** What every destination needs. */
interface Source extends MetricsOptions {
  readonly measure: () => Promise<readonly GaugeValue[]>
  readonly resources: AsyncDisposableStack
}

/**
 * Opens the configured destinations. Disposing of `resources` closes them.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE (effect none)
 */
export async function openMetrics(
  options: MetricsOptions,
  resources: AsyncDisposableStack,
): Promise<Metrics> {
  const address = readMetricsAddress(options.environment, options.defaultHost)
  let measure: Source['measure'] | undefined
  const source: Source = { ...options, measure: async () => (await measure?.()) ?? [], resources }
  const recorders = [
    ...(address === undefined ? [] : [await openPort(source, address)]),
    joinSdk(source),
  ]
  return {
    observe: (given) => {
      measure = given
    },
    tap: (next) => (event) => {
      for (const record of recorders) record(event)
      return next(event)
    },
  }
}

async function openPort(
  { createRecorder, measure, resources }: Source,
  address: { readonly host: string; readonly port: number },
): Promise<TelemetryListener> {
  const { createPrometheusHandler } = await import('./prometheus.ts')
  const { listen } = await import('../../http/node/server.ts')
  const sink = new MemorySink()
  const processMetrics = new ProcessMetrics(nodeClock)
  resources.defer(() => processMetrics.close())
  const handler = createPrometheusHandler(sink, measure, () => processMetrics.read())
  // The port has no authentication, so it gets the limits of a public one.
  const listener = await listen({ ...address, isPublic: true }, handler)
  resources.defer(async () => listener.close())
  return createRecorder(sink)
}

/** Records into the application's provider, from the first event after it was registered. */
function joinSdk({ createRecorder, measure, resources }: Source): TelemetryListener {
  let record: TelemetryListener | undefined
  let close: (() => void) | undefined
  resources.defer(() => close?.())
  return (event) => {
    const provider = record === undefined ? findRegistrations()?.metrics : undefined
    if (provider !== undefined && !resources.disposed) {
      const sink = createMeterSink(provider, measure)
      close = () => sink.close()
      record = createRecorder(sink)
    }
    record?.(event)
  }
}
