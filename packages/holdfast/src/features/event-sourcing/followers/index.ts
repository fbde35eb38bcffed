/**
 * Followers: read models of another service's streams.
 */
export { CLAIM_MS, createBackfillWorker } from './backfill.ts'
export { FOLLOWER_HOOKS } from './live.ts'
export { FOLLOWER_MIGRATIONS } from './tables.ts'
