/**
 * The point at which the simulator gives a worker or a client the database of a simulated program.
 */
import type { ConnectionPool } from '../db/connection.ts'
import type { HostOptions } from '../../services/host/host-options.ts'
import type { ServiceHost } from '../../services/host/host.ts'
import type { TelemetryEvent, TelemetryListener } from '../telemetry/events.ts'
import type { InstrumentListeners } from '../telemetry/process/instruments.ts'

/** A worker, as its options and its environment describe it. */
export interface SimulatedWorker
  extends
    Pick<
      HostOptions,
      'system' | 'environment' | 'replacements' | 'worker' | 'shutdownGraceMs' | 'role'
    >,
    Pick<InstrumentListeners, 'onError'> {
  readonly onTelemetry: TelemetryListener | undefined
  /** The settings of the application's pool. */
  readonly driver: object | undefined
}

/** A simulated program. */
export interface SimulatedProcess {
  startWorker(worker: SimulatedWorker): Promise<ServiceHost>
  /** Opens Holdfast's own connections, with the settings of the application's pool. */
  connect(driver: object | undefined): ConnectionPool
  /** Receives what a client has committed. */
  onCommitted(event: TelemetryEvent): void
  /** Receives what a client has just written in a transaction of the application. */
  onWritten(event: TelemetryEvent): void
}

let find: () => SimulatedProcess | undefined = () => undefined

/** Lets the simulator say which of its programs is running. */
export function interceptProcess(findProcess: typeof find): void {
  find = findProcess
}

/** Returns `undefined` outside a simulated program. */
export function findSimulatedProcess(): SimulatedProcess | undefined {
  return find()
}
