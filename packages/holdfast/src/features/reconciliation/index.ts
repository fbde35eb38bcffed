/**
 * Compares the records of two owners, and repairs the differences that last.
 */
export { reconciliationFeature } from './feature.ts'
export { type RecordsContext, selectRecords } from './select-records.ts'
export type { ComparisonRequest, StoredDifference } from './store.ts'
export type { ReconciliationResults } from './admin-operations.ts'
