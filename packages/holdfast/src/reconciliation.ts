/**
 * `holdfast/reconciliation`: finds and repairs differences between two owners' records (docs/build/reconciliation.md).
 */
export {
  type ComparedRecord,
  pagedRecords,
  type PagedRecords,
  type PagedRecordsOptions,
  recordsQuery,
  type RecordsQuery,
} from './model/reconciliation/record-queries.ts'
export {
  type Difference,
  reconcile,
  type Reconciliation,
  type ReconciliationOptions,
  type RecordSource,
  type Repair,
  repairWith,
} from './model/reconciliation/reconciliation.ts'
export { type RecordsContext, selectRecords } from './features/reconciliation/select-records.ts'
