/**
 * Measures the load of a sharded service by bucket, and finds its hottest keys.
 */
export { LoadMeter } from './load-meter.ts'
export { type Load, LOAD_RETENTION_MS, readLoad } from './load-store.ts'
