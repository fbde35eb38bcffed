/**
 * A workflow's steps on a time axis. The compensations follow them, in the order in which they run.
 */
import { useStatus } from '../../api/status.ts'
import type { WorkflowDetails, WorkflowStep } from '../../api/types.ts'
import { Badge, StatusBadge, toneOf } from '../../components/badge.tsx'
import { Card } from '../../components/page.tsx'
import { RelativeTime } from '../../components/values.tsx'
import { countOf, formatDuration } from '../../format.ts'

/** A step or its compensation. One that has started but not ended lasts until now. */
interface Entry {
  readonly step: WorkflowStep
  readonly isCompensation: boolean
  readonly status: string
  readonly startAtMs: number | null
  readonly endAtMs: number | null
}

const isUndone = ({ status }: WorkflowStep) => status === 'compensating' || status === 'compensated'

/** The framework records the workflow's `onCompensated` callback as a step with this path. */
const isCallback = ({ path }: WorkflowStep) => path === '(onCompensated)'

/** How the step itself ended, regardless of its compensation. */
function statusOf(step: WorkflowStep, workflow: WorkflowDetails): string {
  if (step.status === 'pending') return workflow.status === 'running' ? 'pending' : 'not-run'
  if (!isUndone(step)) return step.status
  if (step.hasSucceeded || !['call', 'local', 'run', 'child', 'fanOut'].includes(step.kind))
    return step.endedAtMs === null ? 'interrupted' : 'done'
  return step.note === null ? 'interrupted' : 'failed'
}

function toStepEntry(step: WorkflowStep, workflow: WorkflowDetails, endAtMs: number): Entry {
  const status = statusOf(step, workflow)
  const end = step.endedAtMs ?? (status === 'running' ? endAtMs : step.startedAtMs)
  return { step, isCompensation: false, status, startAtMs: step.startedAtMs, endAtMs: end }
}

/** Only the end of a compensation is recorded, so each is drawn as a point in time. */
function toCompensationEntry(step: WorkflowStep, endAtMs: number): Entry {
  const atMs = step.compensatedAtMs ?? endAtMs
  return { step, isCompensation: true, status: step.status, startAtMs: atMs, endAtMs: atMs }
}

/** The axis runs from the workflow's start to its end, or to now. */
export function WorkflowTimeline({ workflow }: { workflow: WorkflowDetails }) {
  const { nowAtMs } = useStatus()
  const isFinished = ['completed', 'compensated', 'abandoned'].includes(workflow.status)
  const endAtMs = Math.max(workflow.updatedAtMs, isFinished ? 0 : nowAtMs)
  const axis = {
    startAtMs: workflow.startedAtMs,
    lengthMs: Math.max(1, endAtMs - workflow.startedAtMs),
  }
  const steps = workflow.steps.map((step) => toStepEntry(step, workflow, endAtMs))
  const compensations = [
    ...workflow.steps
      .filter((step) => isUndone(step) && step.compensation !== null)
      .toReversed()
      .map((step) => toCompensationEntry(step, endAtMs)),
    ...steps.filter(({ step }) => isCallback(step)),
  ]
  const toRow = (entry: Entry) => <Row key={entry.step.path} entry={entry} axis={axis} />
  return (
    <Card class="workflow-timeline">
      <div class="step-row span-heading">
        <h2>Steps</h2>
        <span />
        <span class="ticks" aria-hidden="true">
          <span>0</span>
          <span>{formatDuration(axis.lengthMs / 2)}</span>
          <span>{formatDuration(axis.lengthMs)}</span>
        </span>
      </div>
      <ol>{steps.filter(({ step }) => !isCallback(step)).map(toRow)}</ol>
      {compensations.length > 0 && (
        <>
          <div class="step-row span-heading">
            <h2>Compensations</h2>
          </div>
          <ol>{compensations.map(toRow)}</ol>
        </>
      )}
    </Card>
  )
}

function Row({ entry, axis }: { entry: Entry; axis: { startAtMs: number; lengthMs: number } }) {
  const { step, isCompensation, status, startAtMs, endAtMs } = entry
  const percent = (ms: number) => `${Math.min(100, Math.max(0, (100 * ms) / axis.lengthMs))}%`
  const times = startAtMs !== null &&
    endAtMs !== null && { offsetMs: startAtMs - axis.startAtMs, lengthMs: endAtMs - startAtMs }
  return (
    <li class="step-row">
      <span>
        <StatusBadge status={status} />
      </span>
      <span class="step-name">
        <strong>{step.path}</strong>
        <span class="mono muted truncate">
          {isCompensation ? step.compensation : (step.callee ?? step.kind.replace('unknown', ''))}
        </span>
        {step.isPivot && <Badge>pivot</Badge>}
      </span>
      <span class="span-track">
        {times && (
          <span
            class={`step-bar text-${toneOf(status)} ${status}`}
            style={{ left: percent(times.offsetMs), width: percent(times.lengthMs) }}
          />
        )}
      </span>
      <span class="muted">
        {times &&
          (isCompensation
            ? `at ${formatDuration(times.offsetMs)}`
            : formatDuration(times.lengthMs))}
      </span>
      {isCompensation === (step.status === 'compensating') && <Remarks step={step} />}
    </li>
  )
}

function Remarks({ step: { failures, note, dueAtMs, status } }: { step: WorkflowStep }) {
  return (
    <>
      {failures !== null && (
        <p class="step-remark text-bad">
          {countOf(failures.count, 'failed attempt')}: {failures.error}
          {failures.retryAtMs !== null && (
            <span class="muted">
              {' '}
              · next attempt <RelativeTime atMs={failures.retryAtMs} />
            </span>
          )}
        </p>
      )}
      {dueAtMs !== null && status === 'running' && (
        <p class="step-remark muted">
          Due <RelativeTime atMs={dueAtMs} />
        </p>
      )}
      {note !== null && <p class="step-remark muted">{note}</p>}
    </>
  )
}
