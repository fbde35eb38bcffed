/**
 * Turns a journal into the timeline that the command line and the console show.
 */
import { formatResult } from '../../workflows/values.ts'
import type { AttemptRecord } from '../../queue/history.ts'
import { withoutMarks } from '../../model/serialization/stored-json.ts'
import { combineEffects, describeEffects, type Effect } from '../jobs/effects.ts'
import type { WaitReason } from '../search/wait-reasons.ts'
import type { WorkflowDetails } from './show-runs.ts'
import { hasStoppedChildren } from '../../workflows/child-holds.ts'
import type { StepChildren } from './child-summaries.ts'
import { ON_COMPENSATED } from '../../workflows/journal.ts'
import { effectsOf, wasUnknown } from './step-effects.ts'
import type { StoredEvent } from '../../workflows/send-event.ts'
import {
  type Entry,
  hasEnded,
  isOverdue,
  needsOutcome,
  savedOutputOf,
  type Setback,
  taskOf,
} from '../../workflows/states.ts'
import { isCiphertext } from '../../encryption/ciphertext.ts'

/** A step or its compensation. Times are milliseconds since the Unix epoch. */
export interface TimelineStep {
  readonly name: string
  readonly kind: Entry['kind']
  readonly isCompensation: boolean
  readonly isPivot: boolean
  /** True while it is in progress. */
  readonly isOpen: boolean
  /** The operation or the child, or else the kind of the step. */
  readonly action: string
  /**
   * How far its own attempts have got. An `unknown` step may have taken effect, and an `interrupted` one was stopped.
   * An `incomplete` compensation has undone only a part of what the step's children have done.
   */
  readonly status:
    | 'running'
    | 'waiting'
    | 'retrying'
    | 'parked'
    | 'done'
    | 'failed'
    | 'unknown'
    | 'interrupted'
    | 'compensating'
    | 'compensated'
    | 'incomplete'
  /**
   * What is left of the step's effect now, or of those of its children. A compensation has the value of the step that
   * it undoes.
   */
  readonly effect: Effect
  /** The same in words, unless there is nothing to say. A compensation has none. */
  readonly effectText?: string | undefined
  /** When the step began. Missing for a compensation, because the journal records only its end. */
  readonly startedAtMs: number | undefined
  readonly endedAtMs: number | undefined
  /** When a sleep or a wait in progress ends. */
  readonly dueAtMs?: number | undefined
  /** The failed or delayed attempts of a step in progress. */
  readonly setback: Setback | undefined
  readonly note: string | undefined
  /** The saved result, or the payload of the event that a wait has taken, as JSON text. */
  readonly result?: string | undefined
  /** The type of that event. */
  readonly event?: string | undefined
  /** The unsuccessful attempts. */
  readonly history: readonly AttemptRecord[]
  readonly children?: StepChildren | undefined
}

const REASONS_MAX = 10

/** Why a child on hold waits (`child-holds.ts`). */
export const AWAITS_PARENT: string =
  'Its compensation waits for its parent, which first makes sure that no other work has an unknown outcome.'

const CHILDREN_STOPPED = 'Its children have stopped, and wait for this run before they are undone'

/** Returns the steps of the current cycle in the order in which they began, and then the compensations. */
export function timelineOf(run: WorkflowDetails): readonly TimelineStep[] {
  const entries = run.entries.filter(({ kind }) => kind !== 'since')
  const steps = entries.filter(({ name }) => name !== ON_COMPENSATED)
  const undone = steps.filter((each) => hasCompensation(each, run)).toReversed()
  const last = entries.filter(({ name }) => name === ON_COMPENSATED)
  return [
    ...steps.map((each) => toStep(each, run)),
    ...[...undone, ...last].map((each) => toCompensation(each, run)),
  ]
}

/** The compensation of a step with children only stops them, unless a child workflow has something to undo. */
function hasCompensation(entry: Entry, run: WorkflowDetails): boolean {
  const { undo, children } = entry
  if (children === undefined || !hasEnded(undo)) return undo !== undefined
  return effectsOf(entry, run.childEffects).includes('undone')
}

/** Says what the open steps of a run wait for, unless the run is due, running or parked. The texts have no payloads. */
export function explainSteps(run: WorkflowDetails): WaitReason[] {
  if (!run.isAsleep) return []
  if (run.awaitsParent) return [{ kind: 'parent', text: AWAITS_PARENT }]
  const open = timelineOf(run).filter(({ isOpen }) => isOpen)
  const reasons = open.flatMap((step) => explainStep(step) ?? []).slice(0, REASONS_MAX)
  if (reasons.length > 0) return reasons
  const text = 'It is scheduled for a later time.'
  return [{ kind: 'delay', text, untilMs: run.wakeAtMs ?? undefined }]
}

function explainStep(step: TimelineStep): WaitReason | undefined {
  const { kind, setback, dueAtMs: untilMs } = step
  const subject = `The ${step.isCompensation ? 'compensation of' : 'step'} '${step.name}'`
  if (setback?.retryAtMs !== undefined)
    return { kind: 'delay', text: `${subject} waits for a retry.`, untilMs: setback.retryAtMs }
  if (setback !== undefined) return { kind: 'operator', text: `${subject} is parked.` }
  if (kind === 'sleep') return { kind: 'delay', text: `${subject} sleeps.`, untilMs }
  if (kind === 'wait') return { kind: 'event', text: `${subject} waits for an event.`, untilMs }
  if (kind !== 'child' && kind !== 'fanOut') return undefined
  // The run waits for the children of another step.
  if (step.isCompensation && step.status === 'waiting') return undefined
  const text = `${subject} waits for its ${kind === 'child' ? 'child' : 'children'}.`
  return { kind: 'children', text }
}

function toStep(entry: Entry, run: WorkflowDetails): TimelineStep {
  const isOpen = run.phase === 'running' && needsOutcome(entry)
  const { name, kind, target = kind, isPivot = false, startedAtMs, step } = entry
  const setback = isOpen && !isOverdue(step) ? step.setback : undefined
  const waits = step.state === 'sleeping' || entry.children !== undefined
  const effects = effectsOf(entry, run.childEffects)
  const effect = combineEffects(effects)
  const children = run.children.find((each) => each.step === name)
  const hasErrors =
    step.history !== undefined || children?.items.some(({ error }) => error !== null)
  const isUnderWay = isOpen && step.setback === undefined && hasErrors !== true
  return {
    name,
    kind,
    isCompensation: false,
    isPivot,
    isOpen,
    action: target,
    status: isOpen
      ? (setbackStatusOf(setback) ?? (waits ? 'waiting' : 'running'))
      : statusOf(entry, effect),
    effect,
    effectText: describeEffects(effects, isUnderWay),
    startedAtMs,
    endedAtMs: hasEnded(step) ? step.endedAtMs : undefined,
    dueAtMs: isOpen && step.state === 'sleeping' ? step.dueAtMs : undefined,
    setback,
    note: setback === undefined ? noteOf(entry, run) : undefined,
    ...resultOf(entry),
    history: step.history ?? [],
    children,
  }
}

/** A step in progress has the same words as a run. One that has only postponed itself is not `retrying`. */
function setbackStatusOf(setback: Setback | undefined): TimelineStep['status'] | undefined {
  if (setback === undefined) return undefined
  if (setback.retryAtMs === undefined) return 'parked'
  return setback.failures > 0 ? 'retrying' : 'waiting'
}

function resultOf(entry: Entry): Pick<TimelineStep, 'result' | 'event'> {
  const output = savedOutputOf(entry)
  if (!output) return {}
  if (isCiphertext(output)) return { result: '"This process cannot decrypt the value"' }
  if (entry.kind !== 'wait') return { result: formatResult(output) }
  const { type, payload }: StoredEvent = JSON.parse(output)
  return { event: type, result: withoutMarks(payload) }
}

function statusOf(entry: Entry, effect: Effect): TimelineStep['status'] {
  if (savedOutputOf(entry) !== undefined) return 'done'
  if (entry.children === undefined ? wasUnknown(entry) : effect === 'unknown') return 'unknown'
  return entry.step.state === 'failed' ? 'failed' : 'interrupted'
}

function noteOf(
  { kind, step, children, delivery }: Entry,
  run: WorkflowDetails,
): string | undefined {
  if (step.state === 'succeeded' && step.isAssumed) return 'An operator recorded that it succeeded'
  if (step.state === 'failed') return step.failure.message
  // Without payloads, the input is null and every output is empty.
  if (kind === 'wait' && step.state === 'succeeded' && step.output === '' && run.input !== null)
    return 'It has ended without an event'
  if (delivery.state === 'dropped') return 'The function has ended without it'
  return step.setback?.error ?? (children && `Children started: ${children.started}`)
}

function toCompensation(entry: Entry, { phase, childEffects }: WorkflowDetails): TimelineStep {
  const { name, kind, target = kind, compensation = 'function' } = entry
  const task = taskOf(entry)
  const setback = phase === 'abandoned' || isOverdue(task) ? undefined : task.setback
  const effect = combineEffects(effectsOf(entry, childEffects))
  const isIncomplete = entry.children !== undefined && effect !== 'undone'
  const ended = isIncomplete ? 'incomplete' : 'compensated'
  const abandoned = effect === 'unknown' ? 'unknown' : 'interrupted'
  const isHeld = hasStoppedChildren(entry) && phase !== 'abandoned'
  const underWay = isHeld ? 'waiting' : 'compensating'
  const unfinished = phase === 'abandoned' ? abandoned : (setbackStatusOf(setback) ?? underWay)
  const overdue = isOverdue(task) ? task.setback?.error : undefined
  const delay = isHeld ? CHILDREN_STOPPED : overdue
  return {
    name,
    kind,
    history: task.history ?? [],
    isCompensation: true,
    isPivot: false,
    isOpen: !hasEnded(task) && phase !== 'abandoned',
    action: compensation === 'function' ? target : compensation,
    status: hasEnded(task) ? ended : unfinished,
    effect,
    startedAtMs: undefined,
    endedAtMs: hasEnded(task) ? task.endedAtMs : undefined,
    setback,
    note: hasEnded(task) && task.isAssumed ? 'An operator recorded that it was undone' : delay,
  }
}
