/**
 * Connects the services of a process to their metrics destinations. Libraries are loaded only for
 * the destinations in use, and without any, nothing is recorded.
 */
import type { Config } from '../../host/index.ts'
import {
  createRecorder,
  type GaugeValue,
  MemorySink,
  type MetricSink,
  readGauges,
  type ServiceSnapshot,
} from '../../metrics/index.ts'
import type { Environment, System } from '../../model/index.ts'
import type { TelemetryListener } from '../../telemetry/index.ts'
import type { World } from '../../world/index.ts'
import { readMetricsSettings } from './settings.ts'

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

/** The longest that shutdown waits for the last export. */
const FLUSH_MS_MAX = 3_000

/**
 * Opens the configured destinations. Disposing of `resources` flushes and closes them.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE (effect none)
 */
export async function openMetrics(
  options: MetricsOptions,
  resources: AsyncDisposableStack,
): Promise<Metrics> {
  const { system, config } = options
  let inspect: (() => Promise<readonly ServiceSnapshot[]>) | undefined
  const measure = async (): Promise<readonly GaugeValue[]> =>
    readGauges(system, (await inspect?.()) ?? [])
  const services = system.services.filter(({ name }) => config.services.includes(name))
  const sinks = await openSinks(options, measure, resources)
  const recorders = sinks.map((sink) => createRecorder(system, services, sink))
  return {
    observe: (source) => {
      inspect = source
    },
    tap: (next) => {
      if (recorders.length === 0) return next
      return (event) => {
        for (const record of recorders) record(event)
        return next(event)
      }
    },
  }
}

async function openSinks(
  { system, config, environment, world }: MetricsOptions,
  measure: () => Promise<readonly GaugeValue[]>,
  resources: AsyncDisposableStack,
): Promise<readonly MetricSink[]> {
  const hasSdk = hasRegisteredProvider()
  const { prometheus, otlp } = readMetricsSettings(environment, { ...config, hasSdk })
  const sinks: MetricSink[] = []
  if (prometheus !== undefined) {
    const { createPrometheusHandler } = await import('./prometheus.ts')
    const sink = new MemorySink()
    // The port has no authentication, so it gets the limits of a public one.
    const address = { ...prometheus, isPublic: true }
    const listener = await world.network.listen(address, createPrometheusHandler(sink, measure))
    resources.defer(async () => listener.close())
    sinks.push(sink)
  }
  if (hasSdk) {
    const { metrics } = await import('@opentelemetry/api')
    const { createMeterSink } = await import('./meter-sink.ts')
    const sink = createMeterSink(metrics.getMeterProvider(), measure)
    resources.defer(() => sink.close())
    sinks.push(sink)
  }
  if (otlp !== undefined) {
    const { createOtlpProvider } = await import('./otlp.ts')
    const { createMeterSink } = await import('./meter-sink.ts')
    const [first = system.name, ...others] = config.services
    const name = environment['OTEL_SERVICE_NAME'] || (others.length === 0 ? first : system.name)
    const provider = await createOtlpProvider(otlp, { namespace: system.name, name })
    resources.defer(async () => waitBriefly(world, provider.shutdown()))
    sinks.push(createMeterSink(provider, measure))
  }
  return sinks
}

/** Looks where every copy of `@opentelemetry/api` 1.x registers, which avoids loading the package. */
function hasRegisteredProvider(): boolean {
  const registry: unknown = Reflect.get(globalThis, Symbol.for('opentelemetry.js.api.1'))
  return Reflect.get(Object(registry), 'metrics') !== undefined
}

/** A collector that is down or slow must neither fail nor hold up the shutdown. */
async function waitBriefly({ timers }: World, flushing: Promise<void>): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const cancel = timers.after(FLUSH_MS_MAX, resolve)
  await Promise.race([promise, Promise.allSettled([flushing])])
  cancel()
}
