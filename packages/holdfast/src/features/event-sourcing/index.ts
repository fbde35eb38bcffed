/**
 * Event sourcing: streams, the projections of a service's own streams, and followers of other services'.
 */
export { followersFeature, projectionsFeature, streamsFeature } from './features.ts'
