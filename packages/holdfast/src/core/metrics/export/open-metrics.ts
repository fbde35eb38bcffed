/**
 * Connects the services of a process to the Prometheus port and to the application's OpenTelemetry SDK.
 * Without either, nothing is recorded.
 */
import type { CleanupStack } from '../../base/async/cleanup-stack.ts'
import { listLoadedFeatures } from '../../../serve/load-features.ts'
import type { Config } from '../../../services/config/config.ts'
import { createRecorder } from '../recorder.ts'
import { type GaugeValue, readGauges } from '../gauges.ts'
import { MemorySink } from '../memory-sink.ts'
import type { ServiceSnapshot } from '../snapshot.ts'
import type { Environment } from '../../model/dependency.ts'
import type { Service } from '../../../services/model/service.ts'
import type { System } from '../../../services/model/system.ts'
import type { TelemetryListener } from '../../telemetry/events.ts'
import type { World } from '../../base/world/world.ts'
import { findRegistrations } from '../../telemetry/process/application-sdk.ts'
import { readMetricsAddress } from '../../telemetry/process/settings.ts'
import { createMeterSink } from './meter-sink.ts'
import { ProcessMetrics } from './process-metrics.ts'

/** The process whose metrics are reported. */
export interface MetricsOptions {
  readonly system: System
  readonly config: Config
  readonly environment: Environment
  readonly world: World
}

/** The metrics of a process. */
export interface Metrics {
  /** Returns a listener that records each event and passes it on to `next`. */
  tap(next: TelemetryListener): TelemetryListener
  /** Starts to report gauges, which come from `inspect`. */
  observe(inspect: () => Promise<readonly ServiceSnapshot[]>): void
}

/** What every destination needs. */
interface Source extends MetricsOptions {
  readonly services: readonly Service[]
  readonly measure: () => Promise<readonly GaugeValue[]>
  readonly resources: CleanupStack
}

/**
 * Opens the configured destinations. Disposing of `resources` closes them.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE (effect none)
 */
export async function openMetrics(
  options: MetricsOptions,
  resources: CleanupStack,
): Promise<Metrics> {
  const { system, config, environment } = options
  const address = readMetricsAddress(environment, config.internalHost)
  let inspect: (() => Promise<readonly ServiceSnapshot[]>) | undefined
  const source: Source = {
    ...options,
    services: system.services.filter(({ name }) => config.services.includes(name)),
    measure: async () => readGauges(system, (await inspect?.()) ?? [], listLoadedFeatures()),
    resources,
  }
  const recorders = [
    ...(address === undefined ? [] : [await listen(source, address)]),
    joinSdk(source),
  ]
  return {
    observe: (snapshots) => {
      inspect = snapshots
    },
    tap: (next) => (event) => {
      for (const record of recorders) record(event)
      return next(event)
    },
  }
}

async function listen(
  { system, services, world, measure, resources }: Source,
  address: { readonly host: string; readonly port: number },
): Promise<TelemetryListener> {
  const { createPrometheusHandler } = await import('./prometheus.ts')
  const sink = new MemorySink()
  const processMetrics = new ProcessMetrics(world.clock)
  resources.defer(() => processMetrics.close())
  const handler = createPrometheusHandler(sink, measure, () => processMetrics.read())
  // The port has no authentication, so it gets the limits of a public one.
  const listener = await world.network.listen({ ...address, isPublic: true }, handler)
  resources.defer(async () => listener.close())
  return createRecorder(system, services, sink)
}

/** Records into the application's provider, from the first event after it was registered. */
function joinSdk({ system, services, measure, resources }: Source): TelemetryListener {
  let record: TelemetryListener | undefined
  let close: (() => void) | undefined
  resources.defer(() => close?.())
  return (event) => {
    const provider = record === undefined ? findRegistrations()?.metrics : undefined
    if (provider !== undefined && !resources.isDisposed) {
      const sink = createMeterSink(provider, measure)
      close = () => sink.close()
      record = createRecorder(system, services, sink)
    }
    record?.(event)
  }
}
