/**
 * Formats sagas for the `holdfast sagas` commands. Every stored text is escaped, because IDs, states
 * and error messages can come from a system's users.
 */
import { escapeText } from '../errors/index.ts'
import type { SagaControl, SagaDetails, SagaSummary, StepRecord } from '../sagas/index.ts'
import { formatTimestamp } from '../world/index.ts'
import { plural } from './format.ts'
import { paint } from './output.ts'

type InService<T> = T & { readonly service: string }

/** Formats the name of a saga, followed by its ID if there is one. */
export function formatTitle(saga: InService<{ name: string; id?: string }>): string {
  const name = paint('cyan', escapeText(`${saga.service}:${saga.name}`))
  return saga.id === undefined ? name : `${name}  ${escapeText(saga.id)}`
}

/** Formats the operator's settings for all sagas with a name. */
export function formatControl(control: InService<SagaControl>): string {
  const { isPaused, maxConcurrency } = control
  const limit = maxConcurrency === null ? '' : `, at most ${maxConcurrency} at a time`
  return `${formatTitle(control)}  all sagas are ${isPaused ? 'paused' : `resumed${limit}`}`
}

/** Formats one saga of a list, with a second line if it is stuck. */
export function formatSummary(saga: InService<SagaSummary>): string {
  const { status, steps, isPaused, unconsumedEvents, stuckReason, wakeAtMs } = saga
  const parts = [formatTitle(saga), status]
  if (steps.length > 0) parts.push(`at ${escapeText(steps.join(', '))}`)
  if (isPaused) parts.push('paused')
  if (unconsumedEvents > 0) parts.push(plural(unconsumedEvents, 'unconsumed event'))
  if (saga.droppedEvents > 0) parts.push(plural(saga.droppedEvents, 'dropped event'))
  parts.push(paint('dim', `since ${formatTime(saga.startedAtMs)}`))
  if (wakeAtMs !== null && !isPaused) parts.push(paint('dim', `due ${formatTime(wakeAtMs)}`))
  const stuck =
    stuckReason === null ? '' : `\n    ${paint('red', 'stuck')}  ${escapeText(stuckReason)}`
  return parts.join('  ') + stuck
}

/** Formats everything that is stored about a saga. */
export function formatDetails(saga: InService<SagaDetails>): string {
  const { key, progress, signals, cancelReason, audit } = saga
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
    formatSummary(saga),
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
  const isUndone = status === 'compensating' || status === 'compensated'
  const line = (atMs: number, state: string, detail: string | undefined) => ({
    atMs,
    text: `${state.padEnd(12)}  ${path}${detail === undefined ? '' : `  (${detail})`}`,
  })
  if (!isUndone) {
    const detail = status === 'running' ? describeProgress(record) : note
    return [line(startedAtMs, status, detail)]
  }
  const undoneAtMs = record.compensatedAtMs ?? failures?.sinceMs ?? record.compensationSentAtMs
  return [
    line(startedAtMs, 'started', note),
    line(
      undoneAtMs ?? endedAtMs,
      status,
      status === 'compensating' ? describeProgress(record) : undefined,
    ),
  ]
}

function describeProgress({ failures, dueAtMs, isInFlight }: StepRecord): string | undefined {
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
