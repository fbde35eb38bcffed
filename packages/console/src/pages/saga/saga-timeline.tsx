/**
 * A saga's steps on a time axis. The compensations follow them, in the order in which they run.
 */
import { useStatus } from '../../api/status.ts'
import type { SagaDetails, SagaStep } from '../../api/types.ts'
import { Badge, StatusBadge, toneOf } from '../../components/badge.tsx'
import { Card } from '../../components/page.tsx'
import { RelativeTime } from '../../components/values.tsx'
import { countOf, formatDuration } from '../../format.ts'

/** A step or its compensation. One that has started but not ended lasts until now. */
interface Entry {
  readonly step: SagaStep
  readonly isCompensation: boolean
  readonly status: string
  readonly startAtMs: number | null
  readonly endAtMs: number | null
}

const isUndone = ({ status }: SagaStep) => status === 'compensating' || status === 'compensated'

/** The framework records the saga's `onCompensated` callback as a step with this path. */
const isCallback = ({ path }: SagaStep) => path === '(onCompensated)'

/** How the step itself ended, regardless of its compensation. */
function statusOf(step: SagaStep, saga: SagaDetails): string {
  if (step.status === 'pending') return saga.status === 'running' ? 'pending' : 'not-run'
  if (!isUndone(step)) return step.status
  if (step.hasSucceeded || !['call', 'local', 'run', 'child', 'fanOut'].includes(step.kind))
    return step.endedAtMs === null ? 'interrupted' : 'done'
  return step.note === null ? 'interrupted' : 'failed'
}

function toStepEntry(step: SagaStep, saga: SagaDetails, endAtMs: number): Entry {
  const status = statusOf(step, saga)
  const end = step.endedAtMs ?? (status === 'running' ? endAtMs : step.startedAtMs)
  return { step, isCompensation: false, status, startAtMs: step.startedAtMs, endAtMs: end }
}

/** Only the end of a compensation is recorded, so each is drawn as a point in time. */
function toCompensationEntry(step: SagaStep, endAtMs: number): Entry {
  const atMs = step.compensatedAtMs ?? endAtMs
  return { step, isCompensation: true, status: step.status, startAtMs: atMs, endAtMs: atMs }
}

/** The axis runs from the saga's start to its end, or to now. */
export function SagaTimeline({ saga }: { saga: SagaDetails }) {
  const { nowAtMs } = useStatus()
  const isFinished = ['completed', 'compensated', 'abandoned'].includes(saga.status)
  const endAtMs = Math.max(saga.updatedAtMs, isFinished ? 0 : nowAtMs)
  const axis = { startAtMs: saga.startedAtMs, lengthMs: Math.max(1, endAtMs - saga.startedAtMs) }
  const steps = saga.steps.map((step) => toStepEntry(step, saga, endAtMs))
  const compensations = [
    ...saga.steps
      .filter((step) => isUndone(step) && step.compensation !== null)
      .toReversed()
      .map((step) => toCompensationEntry(step, endAtMs)),
    ...steps.filter(({ step }) => isCallback(step)),
  ]
  const toRow = (entry: Entry) => <Row key={entry.step.path} entry={entry} axis={axis} />
  return (
    <Card class="saga-timeline">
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

function Remarks({ step: { failures, note, dueAtMs, status } }: { step: SagaStep }) {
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
