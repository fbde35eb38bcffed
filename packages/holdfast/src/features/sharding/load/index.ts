/**
 * Measures the load of a sharded service by bucket, and finds its hottest keys.
 */
export type { KeyLoad } from './frequent-keys.ts'
export { LoadMeter } from './load-meter.ts'
export { type Load, LOAD_RETENTION_MS, readLoad } from './load-store.ts'
