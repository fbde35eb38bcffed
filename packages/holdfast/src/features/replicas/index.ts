/**
 * Read replicas: position tokens, and the routing of queries by their declared consistency.
 */
export { withCommitPositions } from './commit-positions.ts'
export { readLinearizably, verifyLinearizable } from './linearizable.ts'
export type { ReplicaSnapshot } from './replica.ts'
export { ReplicaRouter } from './router.ts'
export { findMismatch, identifyServer } from './server-probe.ts'
export type { ServerState } from './server-state.ts'
