/**
 * The registry of operator actions, and the admin API, through which a running process offers them
 * and its telemetry to the console and the command line.
 */
export { AdminApi, type InstanceIdentity, type PollResult } from './admin-api.ts'
export type { Batches, CountSlice, Cursors, TimedEvent } from './recorder.ts'
export { DURATION_BUCKET_RATIO, eventSeries, type Tally } from './tally.ts'
export { type CoreResults, registerOperations, runOperation } from './registry.ts'
