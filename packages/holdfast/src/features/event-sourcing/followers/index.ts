/**
 * Followers: read models of another service's streams.
 */
export { createBackfillWorker } from './backfill.ts'
export { applyDelivered, withCatchUp } from './live.ts'
