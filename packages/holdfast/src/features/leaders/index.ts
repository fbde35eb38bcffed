/**
 * Runs the leaders that a service declares.
 */
export { createLeaderWorker } from './leader-worker.ts'
