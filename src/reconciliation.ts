/**
 * `holdfast/reconciliation`: finds and repairs differences between two owners' records (docs/services/reconciliation.md).
 */
export {
  type ComparedRecord,
  pagedRecords,
  type PagedRecords,
  type PagedRecordsOptions,
  recordsQuery,
  type RecordsQuery,
} from './extensions/reconciliation/declarations/record-queries.ts'
export {
  type Difference,
  reconcile,
  type Reconciliation,
  type ReconciliationOptions,
  type RecordSource,
  type Repair,
  repairWith,
} from './extensions/reconciliation/declarations/reconciliation.ts'
export { type RecordsContext, selectRecords } from './extensions/reconciliation/select-records.ts'
