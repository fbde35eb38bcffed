/**
 * What an operator can do to a run.
 */
import { useEffect, useState } from 'preact/hooks'
import { request } from '../../api/client.ts'
import type { WorkflowDetails, WorkflowRef, WorkflowStep } from '../../api/types.ts'
import { ConfirmButton } from '../../components/action-button.tsx'

/** It renders nothing for a run that has completed or was abandoned. */
export function WorkflowActions({ workflow }: { workflow: WorkflowDetails }) {
  const { service, name, id, status } = workflow
  const run = { service, name, id }
  if (status === 'failed' || status === 'compensated')
    return <RestartButton run={run} label={status === 'failed' ? 'Retry' : 'Restart'} />
  if (status !== 'running' && status !== 'compensating') return null
  const failing = workflow.timeline.filter(({ setback }) => setback !== undefined)
  return (
    <>
      {(failing.length > 0 || workflow.stuckReason !== null) && (
        <ConfirmButton
          key="retry"
          label="Retry"
          title="Retry now"
          send={(reason) => request('POST /api/workflow/retry', { ...run, reason })}
        >
          The failing steps of <code>{id}</code> run again now, instead of after their backoff.
        </ConfirmButton>
      )}
      {failing.length > 0 && <AssumeButton key="assume" run={run} failing={failing} />}
      {workflow.canCancel && (
        <ConfirmButton
          key="cancel"
          label="Cancel"
          title="Cancel the run"
          class="danger"
          send={(reason) => request('POST /api/workflow/cancel', { ...run, reason })}
        >
          Unless <code>{id}</code> has passed its pivot, it stops, and the steps that may have taken
          effect are compensated in reverse order.
        </ConfirmButton>
      )}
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
    </>
  )
}

function RestartButton({ run, label }: { run: WorkflowRef; label: string }) {
  return (
    <ConfirmButton
      label={label}
      title={`${label} the run`}
      fields={<RestartPreview {...run} />}
      send={(reason) => request('POST /api/workflow/restart', { ...run, allow: 'cleanup', reason })}
    >
      The run <code>{run.id}</code> continues under its ID:
    </ConfirmButton>
  )
}

/** The form cannot be submitted before the preview has arrived, and the operator has confirmed it. */
function RestartPreview({ service, name, id }: WorkflowRef) {
  const [text, setText] = useState<string>()
  const [isConfirmed, setConfirmed] = useState(false)
  useEffect(() => {
    const preview = { service, name, id, allow: 'cleanup', dryRun: true } as const
    void request('POST /api/workflow/restart', preview).then(({ data, error }) =>
      setText(data?.message ?? error),
    )
  }, [service, name, id])
  return (
    <>
      <ul>
        {(text ?? 'Loading…').split('\n').map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
      <label class="row">
        <input
          type="checkbox"
          required
          checked={isConfirmed}
          onClick={(event) =>
            text === undefined ? event.preventDefault() : setConfirmed(!isConfirmed)
          }
        />
        No one has acted on the failure in a way that this would repeat
      </label>
    </>
  )
}

function AssumeButton({ run, failing }: { run: WorkflowRef; failing: readonly WorkflowStep[] }) {
  const [chosen, setChosen] = useState('')
  const [result, setResult] = useState('')
  const choices = failing.flatMap(({ name: step, isCompensation }) =>
    (isCompensation ? (['succeeded'] as const) : (['succeeded', 'failed'] as const)).map(
      (assume) => ({
        step,
        assume,
        label: `${isCompensation ? 'The compensation of ' : ''}${step} ${assume}`,
        needsResult: assume === 'succeeded' && !isCompensation,
      }),
    ),
  )
  // If the run moves on while the dialog is open, the choice must not pass to another step.
  const { step, assume, needsResult } = choices.find(({ label }) => label === chosen) ?? {}
  const fields = (
    <>
      <label class="field">
        Outcome
        <select
          required
          value={step === undefined ? '' : chosen}
          onChange={(event) => setChosen(event.currentTarget.value)}
        >
          <option value="">Select…</option>
          {choices.map(({ label }) => (
            <option key={label}>{label}</option>
          ))}
        </select>
      </label>
      {needsResult && (
        <label class="field">
          The step's result as JSON, or null if the workflow does not use it
          <input
            class="mono"
            required
            value={result}
            onInput={(event) => setResult(event.currentTarget.value)}
          />
        </label>
      )}
    </>
  )
  const outcome = { step, assume, result: needsResult ? result : undefined }
  return (
    <ConfirmButton
      label="Assume"
      title="Record the outcome"
      isReasonRequired
      fields={fields}
      send={(reason) => request('POST /api/workflow/retry', { ...run, ...outcome, reason })}
    >
      Nothing runs again, so establish the outcome first. After a success, <code>{run.id}</code>{' '}
      continues. After a failure, the step throws in the workflow's function.
    </ConfirmButton>
  )
}
