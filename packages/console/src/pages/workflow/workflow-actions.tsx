/**
 * What an operator can do to a run.
 */
import { request } from '../../api/client.ts'
import { useStatus } from '../../api/status.ts'
import type { WorkflowDetails } from '../../api/types.ts'
import { ConfirmButton, DialogButton } from '../../components/action-button.tsx'
import { DismissButton } from '../work/dismiss-button.tsx'
import { listChoices, type RepairKind, RepairDialog } from './repair-dialog.tsx'

/** It renders nothing for a run that was abandoned or has not started. */
export function WorkflowActions({ workflow }: { workflow: WorkflowDetails }) {
  const { canReadPayloads } = useStatus()
  const { service, name, id, status, timeline } = workflow
  const run = { service, name, id }
  if (status === 'abandoned' || status === 'unmatched') return null
  const isOpen = workflow.endedAtMs === null
  const isFailing =
    status === 'parked' ||
    status === 'retrying' ||
    timeline.some((step) => step.setback !== undefined)
  const needsRepair = isOpen ? isFailing : status !== 'completed'
  const repairs: (RepairKind | false)[] = [
    needsRepair && 'Retry',
    status === 'completed' && 'Repeat steps',
    needsRepair && listChoices(workflow, 'Record an outcome').length > 0 && 'Record an outcome',
    status !== 'completed' &&
      canReadPayloads &&
      listChoices(workflow, 'Correct a result').length > 0 &&
      'Correct a result',
  ]
  return (
    <div class="row wraps">
      {repairs.map(
        (kind, index) =>
          kind && (
            <DialogButton key={kind} label={kind} class={index === 0 ? 'primary' : undefined}>
              {(onClose) => <RepairDialog workflow={workflow} kind={kind} onClose={onClose} />}
            </DialogButton>
          ),
      )}
      <DismissButton work={{ ...workflow, name: `workflow:${name}` }} />
      {workflow.canCancel && (
        <ConfirmButton
          key="cancel"
          label="Cancel"
          title="Cancel the run"
          class="danger"
          send={(reason) => request('POST /api/workflow/cancel', { ...run, reason })}
        >
          Unless <code>{id}</code> has passed its pivot, it stops, and the steps that have a
          compensation are undone in reverse order. Other steps and completed child jobs stay in
          effect.
        </ConfirmButton>
      )}
      {isOpen && (
        <ConfirmButton
          key="abandon"
          label="Abandon"
          title="Abandon the run"
          class="danger"
          isReasonRequired
          send={(reason) => request('POST /api/workflow/abandon', { ...run, reason })}
        >
          The run <code>{id}</code> ends for good with its children, and nothing is compensated. You
          have to finish or undo its steps by hand.
        </ConfirmButton>
      )}
    </div>
  )
}
