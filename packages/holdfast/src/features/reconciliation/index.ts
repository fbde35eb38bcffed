/**
 * Compares the records of two owners, and repairs the differences that last.
 */
export { withReconciliationHandler } from './run.ts'
export { type RecordsContext, selectRecords } from './select-records.ts'
export { readReconciliations, type ReconciliationStatus, requestComparison } from './status.ts'
export { type ComparisonRequest, readDifferences, type StoredDifference } from './store.ts'
