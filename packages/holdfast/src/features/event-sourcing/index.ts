/**
 * Event sourcing: streams, the projections of a service's own streams, and followers of other services'.
 */
export { followersFeature, projectionsFeature, streamsFeature } from './features.ts'
export { type ProjectionResults, rebuildProjection } from './projections/index.ts'
export { STORED_EVENTS } from './simulator-sql.ts'
export type { StreamResults } from './streams/index.ts'
