/**
 * What all background work shares: its lifecycle, its loop, its tracing, and polling that backs off
 * while a service is idle.
 */
export { BackgroundLoop, type StepResult } from './background-loop.ts'
export { type BackgroundOperation, startBackgroundOperation } from './background-operation.ts'
export { type BackgroundWorker, combineWorkers } from './background-worker.ts'
export { type DueAt, IdleBackoff } from './idle-backoff.ts'
export { CORE_HEARTBEATS, type DueWork, type Heartbeat } from './stored-work.ts'
export {
  describeError,
  toStorableLines,
  StoredValues,
  toStoredKey,
  toStoredText,
} from './stored-values.ts'
