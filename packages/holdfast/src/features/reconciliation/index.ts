/**
 * Compares the records of two owners, and repairs the differences that last.
 */
export { reconciliationFeature } from './feature.ts'
export { type RecordsContext, selectRecords } from './select-records.ts'
export { readReconciliations, requestComparison } from './status.ts'
export { type ComparisonRequest, readDifferences, type StoredDifference } from './store.ts'
export { handleCompare, handleDifferences } from './admin-operations.ts'
