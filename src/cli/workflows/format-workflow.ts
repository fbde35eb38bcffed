/**
 * Formats runs for the `holdfast workflows` commands. Every stored text is escaped, because IDs, inputs
 * and error messages can come from a system's users.
 */
import { formatHistory } from '../format-history.ts'
import { formatProgress } from '../format-progress.ts'
import { formatWaits } from '../format-waits.ts'
import { escapeText } from '../../core/base/errors/escape.ts'
import { formatTimestamp } from '../../core/base/world/timestamp.ts'
import { toDeclaredName } from '../../core/model/worker-name.ts'
import { describeCause, explainRun } from '../../core/operate/workflows/explanations.ts'
import { timelineOf, type TimelineStep } from '../../core/operate/workflows/timeline.ts'
import type { WorkflowResults } from '../../core/operate/workflows/operations.ts'
import type { WorkflowSummary } from '../../core/operate/workflows/show-runs.ts'
import { isOverrideText } from '../../core/base/errors/code.ts'
import { plural } from '../format.ts'
import { paint } from '../output.ts'

type InService<T> = T & { readonly service: string }

const RESULT_CHARS_MAX = 500

/** Formats the name of a workflow and the ID of a run. */
export function formatTitle({
  service,
  name,
  id,
}: InService<{ name: string; id: string }>): string {
  return `${paint('cyan', escapeText(toDeclaredName(`${service}:${name}`)))}  ${escapeText(id)}`
}

/** Formats one run of a list, with a second line if it has an error. */
export function formatSummary(run: InService<WorkflowSummary>): string {
  const { status, steps, events, error, wakeAtMs } = run
  const line = [
    formatTitle(run),
    status,
    run.remark && paint('yellow', run.remark),
    steps.length > 0 && `at ${escapeText(steps.join(', '))}`,
    run.progress && escapeText(formatProgress(run.progress)),
    events > 0 && plural(events, 'unconsumed event'),
    paint('dim', `${status === 'unmatched' ? 'since' : 'started'} ${formatTime(run.startedAtMs)}`),
    wakeAtMs !== null && paint('dim', `due ${formatTime(wakeAtMs)}`),
  ]
    .filter(Boolean)
    .join('  ')
  if (error === null) return line
  if (run.endedAtMs !== null) return `${line}\n    ${paint('dim', 'cause')}  ${escapeText(error)}`
  const label = isOverrideText(error) ? 'held' : 'error'
  return `${line}\n    ${paint(status === 'parked' ? 'red' : 'yellow', label)}  ${escapeText(error)}`
}

/** Formats everything that is stored about a run. */
export function formatDetails(run: InService<WorkflowResults['workflows.show']>): string {
  const { failure, parent, cycle, pendingEvents, audit, olderBefore } = run
  const facts = Object.entries({
    input: run.input,
    result: run.result,
    failure: failure && `${failure.reason}: ${failure.message}`,
    request: failure === undefined && describeCause(run),
    cycle: cycle > 0 && String(cycle + 1),
    key: run.key,
    parent: parent && `${parent.name} ${parent.id}`,
    trace: run.traceId,
  }).flatMap(([label, text]) => (text ? `  ${label.padEnd(8)}  ${escapeText(text)}` : []))
  const events = pendingEvents.map(
    ({ receivedAtMs, type, payload }) => `${formatTime(receivedAtMs)}  ${type}  ${payload}`,
  )
  const history = audit.map(({ atMs, actor, action, reason }) =>
    [formatTime(atMs), actor, action, reason].join('  ').trimEnd(),
  )
  const timeline = timelineOf(run)
  return [
    formatSummary(run),
    `  ${escapeText(explainRun(run))}`,
    ...facts,
    ...formatWaits(run.waitsFor),
    ...section(
      'Steps',
      timeline.flatMap((step) => [formatStep(step), ...formatOutcome(step)]),
    ),
    ...(olderBefore ? [`  There are older steps. Add --before ${olderBefore} to see them.`] : []),
    ...timeline.flatMap((step) =>
      formatHistory(
        step.history,
        `Unsuccessful attempts ${step.isCompensation ? 'to compensate' : 'of'} '${step.name}'`,
      ),
    ),
    ...formatHistory(run.history, 'Unsuccessful attempts outside any step'),
    ...section('Unconsumed events', events),
    ...section('History', history),
  ].join('\n')
}

function section(title: string, lines: readonly string[]): readonly string[] {
  if (lines.length === 0) return []
  return ['', paint('bold', title), ...lines.map((line) => `  ${escapeText(line)}`)]
}

function formatStep(step: TimelineStep): string {
  const { name, status, action, isPivot, startedAtMs: atMs = step.endedAtMs } = step
  const time = atMs === undefined ? '' : formatTime(atMs)
  const detail = describeProgress(step)
  const parts = [
    time.padEnd(20),
    status.padEnd(12),
    name,
    action,
    isPivot && 'pivot',
    step.effectText && `[${step.effectText}]`,
    detail && `(${detail})`,
  ]
  return parts.filter(Boolean).join('  ')
}

/** Returns the lines below a step, with its result and its children. */
function formatOutcome({ result, event, children }: TimelineStep): string[] {
  const lines = (children?.items ?? []).map(({ name, id, status, effectText, attempts, error }) =>
    [
      'child',
      name,
      id,
      status,
      attempts > 0 && plural(attempts, 'unsuccessful attempt'),
      effectText && `[${effectText}]`,
      error,
    ]
      .filter(Boolean)
      .join('  '),
  )
  if (children !== undefined && lines.length > 1) {
    const { isPartial, unfinished, completed, failed } = children
    const counts = `${unfinished} unfinished, ${completed} completed, ${failed} ended otherwise`
    lines.unshift(`children  ${isPartial ? 'at least ' : ''}${counts}`)
  }
  if (result !== undefined) {
    const rest = result.length > RESULT_CHARS_MAX ? '… (--json has all of it)' : ''
    lines.push(
      `${event ? `event ${event}` : 'result'}  ${result.slice(0, RESULT_CHARS_MAX)}${rest}`,
    )
  }
  return lines.map((line) => `    ${line}`)
}

function describeProgress({ setback, dueAtMs, note }: TimelineStep): string | undefined {
  if (setback === undefined) return dueAtMs === undefined ? note : `until ${formatTime(dueAtMs)}`
  const { failures, retryAtMs, error } = setback
  const next = retryAtMs === undefined ? '' : `, next at ${formatTime(retryAtMs)}`
  return `${failures === 0 ? 'delayed' : plural(failures, 'failed attempt')}${next}: ${error}`
}

function formatTime(epochMs: number): string {
  return formatTimestamp(epochMs).replace(/\.\d+Z$/, 'Z')
}

const EXAMPLE_IDS_MAX = 5

/** Returns one paragraph for each problem of a workflow, with the number of its runs and the first IDs. */
export function formatUnfitRuns(
  runs: readonly InService<{ name: string; id: string; problem: string; isParked: boolean }>[],
): string[] {
  const groups = Map.groupBy(runs, (run) =>
    JSON.stringify([run.service, run.name, run.isParked, run.problem]),
  )
  return [...groups.values()].flatMap((group) => {
    const [first] = group
    if (first === undefined) return []
    const ids = group.slice(0, EXAMPLE_IDS_MAX).map(({ id }) => id)
    const count = group.length > 1 ? `${plural(group.length, 'run')}: ` : ''
    const rest = group.length > ids.length ? ', ... (use --json for the others)' : ''
    const title = formatTitle({ ...first, id: count + ids.join(', ') + rest })
    return `${title}${first.isParked ? '  already parked' : ''}\n    ${escapeText(first.problem)}`
  })
}
