/**
 * Read replicas: the routing of queries by their declared consistency.
 */
export { replicasFeature } from './feature.ts'
export { findMismatch, identifyServer } from './server-probe.ts'
export type { ServerState } from './server-state.ts'
