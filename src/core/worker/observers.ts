/**
 * Connects a worker to whatever observes it: the log, the tracer, the metrics and the admin port.
 */
import type { Platform } from '../runtime/runtime.ts'
import type { LaunchedWorker } from './launch-worker.ts'
import type { Work } from '../runtime/work.ts'
import type { WorkerConfig } from './worker-config.ts'
import { type InstrumentOptions, Instruments } from '../telemetry/process/instruments.ts'
import { createWorkSeries, type MetricSink, relayLeases, SeriesFactory } from '../metrics/series.ts'
import type { TelemetryListener } from '../telemetry/events.ts'
import { recordWork } from '../metrics/recorder.ts'
import { openMetrics } from '../metrics/export/open-metrics.ts'
import { collectGauges, reportWorker } from '../metrics/gauges.ts'
import type { AdminConfig } from './admin/admin-config.ts'

/** The observers of one worker. */
export interface Observers {
  readonly telemetry: Pick<
    Platform,
    'onTelemetry' | 'tracer' | 'logs' | 'errorHook' | 'attemptScope'
  >
  readonly adminOrigin: string | undefined
  /** Lets the metrics and the admin port reach the worker, after it has started. */
  observe(launched: LaunchedWorker): void
}

/**
 * Opens the configured ports. Disposing of `resources` closes them, and writes the remaining log lines.
 *
 * @throws HF_CONFIG_INVALID, HF_PORT_IN_USE, HF_CERTIFICATE_INVALID (effect none)
 */
export async function openObservers(
  work: Work,
  config: WorkerConfig,
  options: InstrumentOptions,
  resources: AsyncDisposableStack,
): Promise<Observers> {
  const { name } = work
  const admin =
    config.admin && (await loadAdmin(name, config.admin, (event) => instruments.onTelemetry(event)))
  const instruments: Instruments = new Instruments({
    ...options,
    ...admin?.api.recorder.tap(options),
    own: options,
  })
  await instruments.open()
  resources.defer(async () => instruments.close())
  const labels = { system: name, service: name }
  const leases = relayLeases(work)
  const createRecorder = (sink: MetricSink): TelemetryListener => {
    const series = createWorkSeries(work, leases, new SeriesFactory(sink, labels))
    return (event) => recordWork(series, event)
  }
  const { environment } = options
  const metrics = await openMetrics(
    { environment, defaultHost: '127.0.0.1', createRecorder },
    resources,
  )
  return {
    telemetry: {
      onTelemetry: metrics.tap(instruments.onTelemetry),
      tracer: instruments.tracerFor(name),
      logs: instruments.logs,
      errorHook: instruments.errorHook,
      attemptScope: instruments.attemptScope,
    },
    adminOrigin: await admin?.openPort(resources),
    observe(launched) {
      const { worker } = launched
      const { world, database, keyring } = worker.runtime
      const target = { work, world, keyring, database, databases: [database], running: [worker] }
      admin?.api.add({ target, inspect: () => launched.inspect() })
      metrics.observe(async () => {
        const snapshot = await launched.inspect()
        return collectGauges(labels, (report) => reportWorker(snapshot, leases, report))
      })
    },
  }
}

/** Few workers have an admin port, so its server and the operator actions are loaded only for one. */
async function loadAdmin(name: string, config: AdminConfig, onTelemetry: TelemetryListener) {
  const { createAdminApi, openAdminPort } = await import('./admin/admin-port.ts')
  const { WORK_OPERATIONS: operations } = await import('./operations.ts')
  const api = createAdminApi(config, {
    system: name,
    services: [name],
    operations,
    objectives: [],
    onTelemetry,
  })
  return {
    api,
    openPort: (resources: AsyncDisposableStack) => openAdminPort(api, config, resources),
  }
}
