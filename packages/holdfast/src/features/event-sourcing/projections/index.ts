/**
 * Projections: their checkpoints, inline and background application, and the operator's actions.
 */
export {
  assertUndeclared,
  PROJECTION_OPERATIONS,
  type ProjectionResults,
} from './admin-operations.ts'
export { combineProjectionStatuses } from './combine-statuses.ts'
export { ProjectionGuard } from './guard.ts'
export { onAppended, projectAppended } from './inline.ts'
export { forgetProjection, rebuildProjection, retryProjection } from './operations.ts'
export { Projector } from './projector.ts'
export { createProjectionReader } from './reader.ts'
export { registerProjection } from './registration.ts'
export { listProjections } from './status.ts'
export { createProjectionWorker } from './worker.ts'
export { PROJECTION_MIGRATIONS } from './tables.ts'
