/**
 * Background jobs.
 *
 * Start with `attempt.ts`, which runs one job, and `lease.ts`, which fences it. `worker.ts` puts
 * jobs on the work queue.
 */
export type { JobResults } from './admin-operations.ts'
export { ERASE_SQL, mayTakeEffectSql } from './changes.ts'
export { eraseKeysSql } from './erase-keys.ts'
export { createJobWait, createJobWriter, type WithJob } from './client.ts'
export {
  type Call,
  checkPage,
  findDeclared,
  isJobId,
  listDeclarations,
  readTenant,
  splitAllowed,
  toChangeSelection,
  toSelection,
} from './filter.ts'
export { isFailureReason, REJECTED_CODE } from './failures.ts'
export { overrideWork } from './overrides.ts'
export { type Dismissal, readDismissal } from './overview/dismissal.ts'
export {
  GROUP_PARAMETERS,
  type GroupConditions,
  type GroupMember,
  type GroupRepair,
  repairGroup,
  type RepairOutcome,
} from './overview/group-repair.ts'
export type { OverviewResults } from './overview/operations.ts'
export { listSchedules } from './schedule-list.ts'
export { countRows, createdAtMsOf, CURSOR_SQL, findAll, findPage, type Found } from './search.ts'
export { searchOperations, type SearchResult } from './search-operations.ts'
export {
  type Bind,
  buildStatement,
  ENDED_AT_SQL,
  INPUT_PREVIEW_SQL,
  matchesSql,
  qualifiedIdSql,
  type Selection,
  STORED_STATUSES,
  type WorkKind,
} from './selection.ts'
export {
  addParsed,
  IS_ERASED_SQL,
  readInput,
  SNAPSHOT_COLUMNS,
  type SnapshotRow,
  toOptionalDate,
  toSnapshot,
} from './snapshots.ts'
export {
  type CallerStore,
  ChangeTally,
  operatorStore,
  type Store,
  type StoreTransaction,
  withJsonRows,
  type WithStore,
} from './store.ts'
export { findOperation, SEARCH_METHODS } from './text-search.ts'
export { readWaitReasons } from './wait-facts.ts'
export type { WaitReason } from './wait-reasons.ts'
export { EndWatcher, type RowKey, type WaitContext, waitFor } from './waits.ts'
export { jobsFeature } from './feature.ts'
export { hasWorkerTable, liveVersionSql } from './live-workers.ts'
export { JOB_ORPHANS } from './orphans.ts'
export {
  type JobRuntime,
  jobRuntimeOf,
  JOBS_CHANNEL,
  openReadStore,
  placementOf,
} from './runtime.ts'
export {
  readTimeoutMs,
  settle,
  SETTLE_MS_DEFAULT,
  type SettleOptions,
  type SettleResult,
} from './settle.ts'
export { JOB_SIMULATOR_SQL, PARKED_WORK } from './simulator-sql.ts'
export type { ScheduleResults, ScheduleStatus } from './schedule-operations.ts'
export { decodeValue, encodeProgress, jobValues } from './values.ts'
export type { AttemptOptions } from './attempt.ts'
export { forTenant, storedPrincipalOf } from './actor.ts'
export { correctRetention } from './retention.ts'
export { HAS_CHANGED, RETRIED_CONTEXT_SQL, REVISION_SQL } from './revisions.ts'
export { describeRisks, findUnnamed, type FoundRisk, JOB_RISKS_SQL, readAllowed } from './risks.ts'
export { deriveKey } from './idempotency-key.ts'
export {
  checkStart,
  enqueueJobs,
  type JobAccess,
  type JobParent,
  toRow as toJobRow,
} from './enqueue.ts'
export { commitFenced, type FencedTransaction, TRANSACTION_MS } from './fenced-commit.ts'
export { WriteRetrier } from './write-retrier.ts'
export { type FenceForm, updateGroupSql, updateHeldSql } from './lease.ts'
export { withShortLockWaits } from './lock-waits.ts'
export { CHILD_STATE_SQL, CHILD_STATES, wakeSql } from './tables.ts'
export {
  addReceipts,
  passReceiptsOn,
  RECEIPTS_MAX,
  RECEIPTS_SQL,
  recordingCalls,
} from './receipts.ts'
export { scheduleJob, unscheduleJob } from './schedules.ts'
