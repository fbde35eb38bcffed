/**
 * The badge of a run. Being stuck matters more than the direction in which it runs.
 */
import type { WorkflowSummary } from '../../api/types.ts'
import { StatusBadge } from '../../components/badge.tsx'

/** Shows `stuck` or the run's status. */
export function WorkflowStatus({ workflow }: { workflow: WorkflowSummary }) {
  return <StatusBadge status={workflow.stuckReason === null ? workflow.status : 'stuck'} />
}
