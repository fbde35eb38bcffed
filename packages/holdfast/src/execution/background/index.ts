/**
 * What all background work shares: its lifecycle, and polling that backs off while a service is idle.
 */
export type { BackgroundWorker } from './background-worker.ts'
export { type DueAt, IdleBackoff } from './idle-backoff.ts'
