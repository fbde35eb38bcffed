/**
 * `holdfast/reconciliation`: finds and repairs differences between two owners' records (docs/build/reconciliation.md).
 */
export {
  type ComparedRecord,
  type Difference,
  type PagedRecords,
  pagedRecords,
  type PagedRecordsOptions,
  reconcile,
  type Reconciliation,
  type ReconciliationOptions,
  type RecordSource,
  type RecordsQuery,
  recordsQuery,
  type Repair,
  repairWith,
} from './model/index.ts'
export { type RecordsContext, selectRecords } from './features/reconciliation/index.ts'
