/**
 * The point at which the simulator takes over `startWorker` in a simulated program.
 */
import type { LaunchedWorker, LaunchPlatform } from './launch-worker.ts'
import type { WorkerDeclarations } from '../runtime/work.ts'
import type { InstrumentOptions } from '../telemetry/process/instruments.ts'

/** A worker, as its options and its environment describe it. */
export interface SimulatedWorker extends Pick<
  LaunchPlatform,
  'environment' | 'encryptionKeys' | 'replacements' | 'settings' | 'shutdownGraceMs'
> {
  readonly options: WorkerDeclarations &
    Pick<InstrumentOptions, 'around' | 'onError' | 'onTelemetry'>
  /** The settings of the application's pool. */
  readonly driver: object | undefined
}

/** Starts the workers of one simulated program, with `launchWorker`. */
export interface WorkerSimulator {
  startWorker(worker: SimulatedWorker): Promise<LaunchedWorker>
}

let find: () => WorkerSimulator | undefined = () => undefined

/** Lets the simulator say which of its programs is running. */
export function interceptWorkerStart(findSimulator: typeof find): void {
  find = findSimulator
}

/** Returns `undefined` outside a simulated program. */
export function findWorkerSimulator(): WorkerSimulator | undefined {
  return find()
}
