/**
 * Plans moves of buckets from the measured load, and offers them to operators.
 */
export { applyPlan, followMove } from './apply-plan.ts'
export { formatBuckets } from '../routing/index.ts'
export type { Finding } from './findings.ts'
export type {
  CheckedPlan,
  LoadQuery,
  MoveOptions,
  PlanRequest,
  ShardOperations,
} from './operations.ts'
export { isUnfinished, ShardOperator } from './operator.ts'
export { MEASURES, type ShardStatus } from './status.ts'
