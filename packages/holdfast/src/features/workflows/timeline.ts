/**
 * Turns a journal into the timeline that the command line and the console show.
 */
import type { WorkflowDetails } from './admin.ts'
import { type Entry, ON_COMPENSATED, type Setback } from './journal.ts'

/** A step or its compensation. Times are milliseconds since the Unix epoch. */
export interface TimelineStep {
  readonly name: string
  readonly isCompensation: boolean
  readonly isPivot: boolean
  /** The operation or the child, or else the kind of the step. */
  readonly action: string
  /** An `unknown` step has no outcome, and may have had an effect. An `interrupted` one has had none. */
  readonly status:
    | 'running'
    | 'done'
    | 'failed'
    | 'unknown'
    | 'interrupted'
    | 'compensating'
    | 'compensated'
  /** When the step began. Missing for a compensation, because the journal records only its end. */
  readonly startedAtMs: number | undefined
  readonly endedAtMs: number | undefined
  /** When a sleep or a wait in progress ends. */
  readonly dueAtMs?: number | undefined
  /** The failed or delayed attempts of a step in progress. */
  readonly setback: Setback | undefined
  readonly note: string | undefined
}

/** Returns the steps of the current cycle in the order in which they began, and then the compensations. */
export function timelineOf(run: WorkflowDetails): readonly TimelineStep[] {
  const entries = run.entries.filter(({ kind }) => kind !== 'since')
  const steps = entries.filter(({ name }) => name !== ON_COMPENSATED)
  const undone = steps.filter(
    ({ compensating, compensatedAtMs }) => (compensating ?? compensatedAtMs) !== undefined,
  )
  return [
    ...steps.map((each) => toStep(each, run.status === 'running')),
    ...undone.toReversed().map((each) => toCompensation(each, run, each.compensatedAtMs)),
    ...entries
      .filter(({ name }) => name === ON_COMPENSATED)
      .map((each) => toCompensation(each, run, each.endedAtMs)),
  ]
}

function toStep(entry: Entry, isRunning: boolean): TimelineStep {
  const { name, kind, target = kind, isPivot = false, startedAtMs, endedAtMs } = entry
  const status = statusOf(entry, isRunning)
  // A step is open until the function receives its outcome. That includes a step that has failed after the
  // pivot, and waits for an operator.
  const isOpen = isRunning && entry.order === undefined && entry.compensating === undefined
  const setback = isOpen ? entry.setback : undefined
  const dueAtMs = status === 'running' ? entry.dueAtMs : undefined
  const note = setback === undefined ? noteOf(entry) : undefined
  const times = { startedAtMs, endedAtMs, dueAtMs }
  return { name, isCompensation: false, isPivot, action: target, status, ...times, setback, note }
}

function statusOf(entry: Entry, isRunning: boolean): TimelineStep['status'] {
  const { kind, output, failure, assumed, mayHaveEffect = entry.isInFlight } = entry
  if (output !== undefined) return 'done'
  if (failure !== undefined)
    return kind === 'call' && mayHaveEffect === true && assumed !== 'failed' ? 'unknown' : 'failed'
  if (isRunning) return 'running'
  return mayHaveEffect === true ? 'unknown' : 'interrupted'
}

function noteOf({ assumed, failure, children, setback, compensating }: Entry): string | undefined {
  if (assumed === 'succeeded') return 'An operator recorded that it succeeded'
  const lastError = compensating === undefined ? setback?.error : undefined
  return failure?.message ?? lastError ?? (children && `Children started: ${children.started}`)
}

function toCompensation(
  { name, kind, target = kind, compensation = 'function', assumed, setback }: Entry,
  { status }: WorkflowDetails,
  endedAtMs: number | undefined,
): TimelineStep {
  const unfinished = status === 'abandoned' ? 'unknown' : 'compensating'
  return {
    name,
    isCompensation: true,
    isPivot: false,
    action: compensation === 'function' ? target : compensation,
    status: endedAtMs === undefined ? unfinished : 'compensated',
    startedAtMs: undefined,
    endedAtMs,
    setback: status === 'abandoned' ? undefined : setback,
    note: assumed === 'compensated' ? 'An operator recorded that it was undone' : undefined,
  }
}
