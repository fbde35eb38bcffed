/**
 * Formats workflows for the `holdfast workflows` commands. Every stored text is escaped, because IDs, states
 * and error messages can come from a system's users.
 */
import { escapeText } from '../../base/errors/index.ts'
import {
  type WorkflowControl,
  type WorkflowDetails,
  type WorkflowSummary,
  type StepRecord,
} from '../../features/workflows/index.ts'
import { isOverrideText } from '../../policy/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'
import { plural } from '../format.ts'
import { paint } from '../output.ts'

type InService<T> = T & { readonly service: string }

/** Formats the name of a workflow, followed by its ID if there is one. */
export function formatTitle(workflow: InService<{ name: string; id?: string }>): string {
  const name = paint('cyan', escapeText(`${workflow.service}:${workflow.name}`))
  return workflow.id === undefined ? name : `${name}  ${escapeText(workflow.id)}`
}

/** Formats the operator's settings for all workflows with a name. */
export function formatControl(control: InService<WorkflowControl>): string {
  const { isPaused, maxConcurrency } = control
  const limit = maxConcurrency === null ? '' : `, at most ${maxConcurrency} at a time`
  return `${formatTitle(control)}  all workflows are ${isPaused ? 'paused' : `resumed${limit}`}`
}

/** Formats one workflow of a list, with further lines if it is stuck or has failing steps. */
export function formatSummary(workflow: InService<WorkflowSummary>): string {
  const { status, steps, isPaused, unconsumedEvents, stuckReason, wakeAtMs } = workflow
  const parts = [formatTitle(workflow), status]
  if (steps.length > 0) parts.push(`at ${escapeText(steps.join(', '))}`)
  if (isPaused) parts.push('paused')
  if (unconsumedEvents > 0) parts.push(plural(unconsumedEvents, 'unconsumed event'))
  if (workflow.droppedEvents > 0) parts.push(plural(workflow.droppedEvents, 'dropped event'))
  parts.push(paint('dim', `since ${formatTime(workflow.startedAtMs)}`))
  if (wakeAtMs !== null && !isPaused) parts.push(paint('dim', `due ${formatTime(wakeAtMs)}`))
  const lines = [parts.join('  ')]
  if (stuckReason !== null) lines.push(`${paint('red', 'stuck')}  ${escapeText(stuckReason)}`)
  for (const step of status === 'abandoned' ? [] : workflow.failingSteps) {
    const description = describeFailingStep(step)
    if (stuckReason?.startsWith(description)) continue
    const label = isOverrideText(step.lastError ?? '') ? 'held' : 'failing'
    lines.push(`${paint('yellow', label)}  ${escapeText(`${description}: ${step.lastError}`)}`)
  }
  if (isPaused && lines.length > 1)
    lines.push('Nothing is retried until `holdfast workflows resume`.')
  return lines.join('\n    ')
}

/** Formats everything that is stored about a workflow. */
export function formatDetails(workflow: InService<WorkflowDetails>): string {
  const { key, progress, signals, cancelReason, audit } = workflow
  const failure = progress?.failure
  const timeline = (progress?.steps ?? [])
    .flatMap(timelineOf)
    .toSorted((one, other) => one.atMs - other.atMs)
  const history = audit.map(({ atMs, id, action, actor, detail }) =>
    [formatTime(atMs), actor, id === null ? `${action} (all)` : action, detail]
      .join('  ')
      .trimEnd(),
  )
  return [
    formatSummary(workflow),
    ...section('Concurrency key', key === '' ? [] : [key]),
    ...section('Failure', failure === undefined ? [] : [`${failure.reason}: ${failure.message}`]),
    ...section(
      'Cancellation',
      cancelReason === null || failure !== undefined ? [] : [cancelReason],
    ),
    ...section(
      'Steps',
      timeline.map(({ atMs, text }) => `${formatTime(atMs)}  ${text}`),
    ),
    ...section(
      'State',
      progress === null ? [] : JSON.stringify(progress.state, null, 2).split('\n'),
    ),
    ...section(
      'Unconsumed events',
      signals.map(
        ({ event, eventId, payload }) => `${event}  ${eventId}  ${JSON.stringify(payload)}`,
      ),
    ),
    ...section('History', history),
  ].join('\n')
}

function section(title: string, lines: readonly string[]): readonly string[] {
  if (lines.length === 0) return []
  return ['', paint('bold', title), ...lines.map((line) => `  ${escapeText(line)}`)]
}

/** Returns a line for the step, and another for its compensation. */
function timelineOf(record: StepRecord): { readonly atMs: number; readonly text: string }[] {
  const { path, status, startedAtMs, endedAtMs = startedAtMs, note, failures } = record
  const line = (atMs: number, state: string, detail: string | undefined) => ({
    atMs,
    text: `${state.padEnd(12)}  ${path}${detail === undefined ? '' : `  (${detail})`}`,
  })
  if (status !== 'compensated' && !isCompensating(record)) {
    const detail = status === 'running' ? describeProgress(record) : note
    return [line(startedAtMs, status, detail)]
  }
  const undoneAtMs = record.compensatedAtMs ?? failures?.sinceMs ?? record.compensationSentAtMs
  const step = line(startedAtMs, outcomeBeforeCompensation(record), note)
  if (status !== 'compensated')
    return [step, line(undoneAtMs ?? endedAtMs, 'compensating', describeProgress(record))]
  const detail = record.isCompensationAssumed
    ? 'An operator recorded that it was undone'
    : undefined
  return [step, line(undoneAtMs ?? endedAtMs, status, detail)]
}

/** Returns how the step itself ended, because its status now describes the compensation. */
function outcomeBeforeCompensation(record: StepRecord): 'done' | 'failed' | 'unknown' {
  const { hasSucceeded, assumedOutcome, wasRefused, firstSentAtMs } = record
  if (hasSucceeded || assumedOutcome === 'succeeded') return 'done'
  if (wasRefused || assumedOutcome === 'failed') return 'failed'
  // A local step is never sent, and has an effect only if it has committed.
  return firstSentAtMs === undefined ? 'done' : 'unknown'
}

function describeProgress({
  failures,
  delays,
  dueAtMs,
  isInFlight,
}: StepRecord): string | undefined {
  if (delays !== undefined && !isInFlight)
    return `delayed until ${formatTime(delays.retryAtMs)}: ${delays.error}`
  if (failures !== undefined) {
    const { count, retryAtMs, error } = failures
    const next = retryAtMs === undefined ? 'needs an operator' : `next at ${formatTime(retryAtMs)}`
    return `${plural(count, 'failed attempt')}, ${isInFlight ? 'one in flight' : next}: ${error}`
  }
  if (isInFlight) return 'in flight'
  return dueAtMs === undefined ? undefined : `until ${formatTime(dueAtMs)}`
}

function formatTime(epochMs: number): string {
  return formatTimestamp(epochMs).replace(/\.\d+Z$/, 'Z')
}
