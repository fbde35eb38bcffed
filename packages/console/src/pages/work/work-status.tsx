/**
 * Shows the status of a job or a run, in the word that the client and the command line use.
 */
import type { WorkflowSummary } from '../../api/types.ts'
import { Badge, StatusBadge } from '../../components/badge.tsx'

/** `ready` is good for an instance, but here it means that the work waits. */
export function WorkStatus({ status }: { status: string }) {
  return status === 'ready' ? <Badge icon="clock">Ready</Badge> : <StatusBadge status={status} />
}

/** The class for a run's error. A business rejection or a cancellation is not shown as a failure. */
export function errorClassOf({ failureReason, status }: WorkflowSummary): string {
  const isRejected = ['aborted', 'refused', 'canceled'].includes(failureReason ?? '')
  return isRejected && status !== 'parked' && status !== 'retrying' ? 'muted' : 'text-bad'
}
