/**
 * Durable sagas.
 *
 * Start with `run.ts`, which runs one saga. `planner.ts` decides what it does next, `store.ts` has
 * the SQL that claims and saves it, and `worker.ts` finds the sagas that are due.
 */
export { cancelSaga, getSaga, startSaga } from './client.ts'
export { renewForegroundClaim, runInForeground } from './foreground.ts'
export type { CallOutcome } from './outcomes.ts'
export { definitionOf, findIncompatibilities, Release } from './releases.ts'
export { describeFailingStep, isCompensating, ON_COMPENSATED, REPEAT_WHILE } from './progress.ts'
export { buildSimulatedCancel, SIMULATED_RETRY } from './simulator-sql.ts'
export { sagasFeature } from './feature.ts'
export {
  listSagas,
  retrySaga,
  type SagaAuditEntry,
  type SagaControl,
  type SagaDetails,
  type SagaFilter,
  type SagaSummary,
  setSagaPaused,
  showSaga,
} from './admin.ts'
export type { AssumedOutcome, FailingStep, Progress, StepRecord } from './progress.ts'
export { decodeState } from './values.ts'
export { SAGA_STATUSES, type SagaResults } from './admin-operations.ts'
