/**
 * The steps of a run on a time axis, followed by their compensations.
 */
import { useStatus } from '../../api/status.ts'
import type { WorkflowDetails, WorkflowStep } from '../../api/types.ts'
import { Badge, StatusBadge, toneOf } from '../../components/badge.tsx'
import { Card } from '../../components/page.tsx'
import { formatDuration, formatTime } from '../../format.ts'
import { useAddress } from '../../router.ts'
import { StepDetails } from './step-details.tsx'

interface Axis {
  readonly startAtMs: number
  readonly lengthMs: number
}

/** The axis runs from the first step of the page to its last one, or to now. */
export function WorkflowTimeline({
  workflow: { service, timeline, endedAtMs },
}: {
  workflow: WorkflowDetails
}) {
  const { nowAtMs } = useStatus()
  const times = timeline.flatMap((step) => [step.startedAtMs ?? [], step.endedAtMs ?? []].flat())
  const isLatest = useAddress().parameters['cursor'] === undefined
  if (endedAtMs === null && isLatest) times.push(nowAtMs)
  const startAtMs = Math.min(...times)
  const axis = { startAtMs, lengthMs: Math.max(1, Math.max(...times) - startAtMs) }
  const compensations = timeline.filter(({ isCompensation }) => isCompensation)
  const toRow = (step: WorkflowStep) => (
    <Row key={step.name} service={service} step={step} axis={axis} />
  )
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
      <ol>{timeline.filter(({ isCompensation }) => !isCompensation).map(toRow)}</ol>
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

/** A step in progress lasts until now. A compensation is drawn as a point in time. */
function Row({ service, step, axis }: { service: string; step: WorkflowStep; axis: Axis }) {
  const { isCompensation, isOpen, status } = step
  const percent = (ms: number) => `${Math.min(100, Math.max(0, (100 * ms) / axis.lengthMs))}%`
  const endAtMs = isOpen ? axis.startAtMs + axis.lengthMs : step.endedAtMs
  const startAtMs = step.startedAtMs ?? endAtMs ?? 0
  const times = endAtMs !== undefined && {
    offsetMs: startAtMs - axis.startAtMs,
    lengthMs: endAtMs - startAtMs,
  }
  return (
    <li class="step-row">
      <span>
        <StatusBadge status={status} />
      </span>
      <span class="step-name">
        <strong>{step.name}</strong>
        <span class="mono muted truncate">{step.action}</span>
        {step.isPivot && <Badge>pivot</Badge>}
      </span>
      <span class="span-track">
        {times && (
          <span
            class={`step-bar text-${toneOf(status)} ${isCompensation ? 'compensation' : isOpen ? 'open' : ''}`}
            style={{ left: percent(times.offsetMs), width: percent(times.lengthMs) }}
          />
        )}
      </span>
      <span class="muted" title={times ? formatTime(startAtMs, 0, true) : undefined}>
        {times &&
          (isCompensation
            ? `at ${formatDuration(times.offsetMs)}`
            : formatDuration(times.lengthMs))}
      </span>
      <StepDetails service={service} step={step} />
    </li>
  )
}
