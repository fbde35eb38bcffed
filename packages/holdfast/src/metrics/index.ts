/**
 * Metrics: their definitions, the recording of telemetry events, and snapshots of a service.
 */
export { Inspector } from './inspector.ts'
export { COUNT_MAX } from './measure-database.ts'
export { judgeEvent } from './objective-events.ts'
export { classifyRequest } from './request-outcome.ts'
export type { ServiceSnapshot } from './snapshot.ts'
