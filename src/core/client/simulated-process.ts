/**
 * The point at which the simulator gives a client the database of a simulated program.
 */
import type { ConnectionPool } from '../db/connection.ts'
import type { TelemetryEvent } from '../telemetry/events.ts'

/** A simulated program. */
export interface SimulatedProcess {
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
