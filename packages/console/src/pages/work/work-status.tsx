/**
 * Shows the status of a job or a run, in the word that the client and the command line use.
 */
import type { WorkflowStep, WorkflowSummary } from '../../api/types.ts'
import { Badge, StatusBadge } from '../../components/badge.tsx'
import { capitalize } from '../../format.ts'

/** `ready` is good for an instance, but here it means that the work waits. */
export function WorkStatus({ status }: { status: string }) {
  return status === 'ready' ? <Badge icon="clock">Ready</Badge> : <StatusBadge status={status} />
}

/** Shows what is left of the effect of a step or a child, in the server's words. */
export function EffectBadge({ effect, effectText }: Pick<WorkflowStep, 'effect' | 'effectText'>) {
  if (effectText === undefined) return null
  const text = capitalize(effectText)
  if (effect === 'unknown')
    return (
      <Badge tone="bad" icon="question">
        {text}
      </Badge>
    )
  return effect === 'undone' ? <Badge icon="undo">{text}</Badge> : <Badge tone="info">{text}</Badge>
}

/** The class for a run's error. A business rejection or a cancellation is not shown as a failure. */
export function errorClassOf({ failureReason, status }: WorkflowSummary): string {
  const isRejected = ['aborted', 'refused', 'canceled'].includes(failureReason ?? '')
  return isRejected && status !== 'parked' && status !== 'retrying' ? 'muted' : 'text-bad'
}
