/**
 * Turns a journal into the timeline that the command line and the console show.
 */
import type { WorkflowDetails } from './admin.ts'
import { ON_COMPENSATED } from './journal.ts'
import {
  type Entry,
  hasEnded,
  needsOutcome,
  savedOutputOf,
  type Setback,
  taskOf,
} from './states.ts'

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
  const undone = steps.filter(({ undo }) => undo !== undefined).toReversed()
  const last = entries.filter(({ name }) => name === ON_COMPENSATED)
  return [
    ...steps.map((each) => toStep(each, run.status === 'running' && needsOutcome(each))),
    ...[...undone, ...last].map((each) => toCompensation(each, run)),
  ]
}

function toStep(entry: Entry, isOpen: boolean): TimelineStep {
  const { name, kind, target = kind, isPivot = false, startedAtMs, step } = entry
  const setback = isOpen ? step.setback : undefined
  return {
    name,
    isCompensation: false,
    isPivot,
    action: target,
    status: isOpen ? 'running' : statusOf(entry),
    startedAtMs,
    endedAtMs: hasEnded(step) ? step.endedAtMs : undefined,
    dueAtMs: isOpen && step.state === 'sleeping' ? step.dueAtMs : undefined,
    setback,
    note: setback === undefined ? noteOf(entry) : undefined,
  }
}

function statusOf(entry: Entry): TimelineStep['status'] {
  const { kind, step } = entry
  const isUnknown = step.effect === 'possible' || step.state === 'running'
  if (savedOutputOf(entry) !== undefined) return 'done'
  if (step.state === 'failed')
    return kind === 'call' && isUnknown && !step.isAssumed ? 'unknown' : 'failed'
  return isUnknown ? 'unknown' : 'interrupted'
}

function noteOf({ step, children, delivery }: Entry): string | undefined {
  if (step.state === 'succeeded' && step.isAssumed) return 'An operator recorded that it succeeded'
  if (step.state === 'failed') return step.failure.message
  if (delivery.state === 'dropped') return 'The function has ended without it'
  return step.setback?.error ?? (children && `Children started: ${children.started}`)
}

function toCompensation(entry: Entry, { status }: WorkflowDetails): TimelineStep {
  const { name, kind, target = kind, compensation = 'function' } = entry
  const task = taskOf(entry)
  const unfinished = status === 'abandoned' ? 'unknown' : 'compensating'
  return {
    name,
    isCompensation: true,
    isPivot: false,
    action: compensation === 'function' ? target : compensation,
    status: hasEnded(task) ? 'compensated' : unfinished,
    startedAtMs: undefined,
    endedAtMs: hasEnded(task) ? task.endedAtMs : undefined,
    setback: status === 'abandoned' ? undefined : task.setback,
    note: hasEnded(task) && task.isAssumed ? 'An operator recorded that it was undone' : undefined,
  }
}
