/**
 * The admin API: what a running process offers to `holdfast console` and `holdfast incident`.
 */
export { AdminApi, type InstanceIdentity, type PollResult } from './admin-api.ts'
export { AUDIT_ENTRIES_MAX, type AuditEntry, readAudit, RECONCILIATION_PREFIX } from './audit.ts'
export { Parameters } from './parameters.ts'
export type { Batches, CountSlice, Cursors, TimedEvent } from './recorder.ts'
export { DURATION_BUCKET_RATIO, eventSeries, type Tally } from './tally.ts'
export { change, type Method, type MethodCall, read } from './operation.ts'
