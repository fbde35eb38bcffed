/**
 * The dialog of every repair of a run. The server decides what is safe, and this only shows its answer.
 *
 * Invariant: a repair is sent only after the preview of exactly its options has been shown, and it allows only the
 * risks that the operator has confirmed for that preview. The server refuses it if the run has changed since.
 */
import { useState } from 'preact/hooks'
import { request } from '../../api/client.ts'
import type { RepairPlan, RunRepair, WorkflowDetails } from '../../api/types.ts'
import { usePreview } from '../../api/use-preview.ts'
import { ConfirmDialog } from '../../components/action-button.tsx'
import { Notice } from '../../components/loaded.tsx'
import { AllowRisks, ConfirmRisks, RISK_NAMES } from '../../components/risks.tsx'
import { TextWithCode } from '../../components/values.tsx'
import { capitalize } from '../../format.ts'

/** The title and the introduction of each repair, by the label of its button. */
const REPAIRS = {
  Retry: ['Retry the run', 'The run goes forward now under its ID, from its failing steps.'],
  'Repeat steps': [
    'Repeat the steps',
    'The run has completed. Select the steps that take effect again.',
  ],
  'Record an outcome': [
    'Record the outcome',
    'The step does not run again, so find out first what has happened.',
  ],
  'Correct a result': [
    'Correct the result',
    'The run continues as if the step had returned this result.',
  ],
} as const

/** One of the repairs. */
export type RepairKind = keyof typeof REPAIRS

interface Choice {
  readonly label: string
  readonly options: Pick<RunRepair, 'assume' | 'step' | 'correct'>
  /** The initial text of the result, if the choice needs one. */
  readonly result?: string | undefined
}

function listEffects({ timeline }: WorkflowDetails) {
  return timeline.filter(({ kind }) => kind !== 'sleep' && kind !== 'wait')
}

/** Returns what an operator can state about the steps of a run. */
export function listChoices(workflow: WorkflowDetails, kind: RepairKind): Choice[] {
  const steps = listEffects(workflow)
  const undone = new Set(steps.flatMap((each) => (each.isCompensation ? each.name : [])))
  return steps.flatMap(({ name: step, status, setback, isCompensation, result }): Choice[] => {
    if (kind === 'Correct a result')
      return result === undefined || undone.has(step)
        ? []
        : [{ label: step, options: { correct: step }, result }]
    const hasFailed = workflow.endedAtMs !== null && (status === 'failed' || status === 'unknown')
    if (kind !== 'Record an outcome' || (setback === undefined && !hasFailed)) return []
    const options = { step, assume: 'succeeded' } as const
    if (isCompensation) return [{ label: `The compensation of ${step} succeeded`, options }]
    return [
      { label: `${step} succeeded`, options, result: '' },
      { label: `${step} failed`, options: { step, assume: 'failed' } },
    ]
  })
}

/** It is open for as long as it is rendered. */
export function RepairDialog(props: {
  workflow: WorkflowDetails
  kind: RepairKind
  onClose: () => void
}) {
  // If the run moves on while the dialog is open, a choice must not pass to another step.
  const [workflow] = useState(props.workflow)
  const { service, name, id, status } = workflow
  const [choice, setChoice] = useState<Choice>()
  const { repeat, allow, riskFields } = useRiskyOptions(workflow)
  const choices = listChoices(workflow, props.kind)
  const route = 'POST /api/workflow/retry'
  const repair = { service, name, id, ...choice?.options, result: choice?.result, repeat, allow }
  const isComplete =
    choices.length > 0
      ? choice !== undefined && choice.result !== ''
      : status !== 'completed' || repeat.length > 0
  const { data, error, reload } = usePreview(
    route,
    isComplete ? { ...repair, dryRun: true } : undefined,
  )
  const confirmed = [...allow, ...(data?.risks ?? []).map(({ risk }) => risk)]
  const fields = (
    <>
      {choices.length > 0 && (
        <ChoiceFields choices={choices} choice={choice} onChange={setChoice} />
      )}
      {riskFields}
      {data !== undefined && <Plan plan={data} />}
      {error !== undefined && (
        <Notice tone="bad">
          <p>
            <TextWithCode text={capitalize(error)} />
          </p>
          <button type="button" class="button" onClick={reload}>
            Check again
          </button>
        </Notice>
      )}
      {isComplete && (data ?? error) === undefined && <p class="muted">Checking what would run…</p>}
    </>
  )
  const [title, introduction] = REPAIRS[props.kind]
  return (
    <ConfirmDialog
      title={title}
      fields={fields}
      isBlocked={data === undefined}
      isReasonRequired={choices.length > 0 || repeat.length > 0}
      send={(reason) =>
        request(route, { ...repair, allow: confirmed, revision: data?.revision, reason })
      }
      onClose={props.onClose}
    >
      {introduction}
    </ConfirmDialog>
  )
}

/** The options that run more than the server knows to be safe, and the fields that set them. */
function useRiskyOptions(workflow: WorkflowDetails) {
  const [steps, setSteps] = useState<readonly string[]>([])
  const [childSteps, setChildSteps] = useState('')
  const [allow, setAllow] = useState<readonly string[]>([])
  const repeat = [...steps, ...childSteps.split(',').flatMap((each) => each.trim() || [])]
  const effects = listEffects(workflow).filter(({ isCompensation }) => !isCompensation)
  const riskFields = (
    <details open={workflow.status === 'completed'}>
      <summary>Also repeat steps that have already run</summary>
      <div class="stack">
        <Checkboxes
          legend="Repeat these steps, even if they have taken effect"
          values={effects.map((step) => step.name)}
          checked={steps}
          onChange={setSteps}
        />
        {effects.some(({ children }) => children !== undefined) && (
          <>
            <label class="field">
              Repeat these steps of children, separated by commas
              <input
                placeholder="workflow/step"
                value={childSteps}
                onInput={(event) => setChildSteps(event.currentTarget.value)}
              />
            </label>
            <AllowRisks offered={RISK_NAMES} allow={allow} onChange={setAllow} />
          </>
        )}
      </div>
    </details>
  )
  return { repeat, allow, riskFields }
}

/** A new preview renders new, unchecked boxes. */
function Plan({ plan }: { plan: RepairPlan }) {
  return (
    <>
      <div class="plan">
        <strong>What will happen</strong>
        <ul class="bullets">
          {plan.lines.map((line) => (
            <li key={line}>
              <TextWithCode text={line} />
            </li>
          ))}
        </ul>
      </div>
      <ConfirmRisks noun="run" risks={plan.risks} />
    </>
  )
}

function ChoiceFields(props: {
  choices: readonly Choice[]
  choice: Choice | undefined
  onChange: (choice: Choice | undefined) => void
}) {
  const { choices, choice, onChange } = props
  return (
    <>
      <label class="field">
        Step
        <select
          required
          value={choice?.label ?? ''}
          onChange={(event) =>
            onChange(choices.find(({ label }) => label === event.currentTarget.value))
          }
        >
          <option value="">Select…</option>
          {choices.map(({ label }) => (
            <option key={label} value={label}>
              {label}
            </option>
          ))}
        </select>
      </label>
      {choice?.result !== undefined && (
        <label class="field">
          Its result as JSON, or null if the workflow does not use it
          <textarea
            class="mono"
            required
            rows={3}
            value={choice.result}
            onInput={(event) => onChange({ ...choice, result: event.currentTarget.value })}
          />
        </label>
      )}
    </>
  )
}

function Checkboxes(props: {
  legend: string
  values: readonly string[]
  checked: readonly string[]
  onChange: (checked: readonly string[]) => void
}) {
  const { legend, values, checked, onChange } = props
  const toggle = (value: string) =>
    onChange(values.filter((each) => checked.includes(each) !== (each === value)))
  return (
    <fieldset class="choices">
      <legend class="muted">{legend}</legend>
      {values.map((value) => (
        <label key={value} class="choice">
          <input type="checkbox" checked={checked.includes(value)} onChange={() => toggle(value)} />
          {value}
        </label>
      ))}
    </fieldset>
  )
}
