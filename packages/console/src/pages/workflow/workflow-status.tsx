/**
 * The badge of a workflow. Being stuck or paused matters more than the direction in which it runs.
 */
import type { WorkflowSummary } from '../../api/types.ts'
import { StatusBadge } from '../../components/badge.tsx'

/** Shows `stuck`, `paused` or the workflow's status. */
export function WorkflowStatus({ workflow }: { workflow: WorkflowSummary }) {
  if (workflow.stuckReason !== null) return <StatusBadge status="stuck" />
  return <StatusBadge status={workflow.isPaused ? 'paused' : workflow.status} />
}
