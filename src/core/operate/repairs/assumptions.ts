/**
 * Records in a journal what an operator has established about a step, without running the step. It does no I/O.
 */
import { type Journal, ON_COMPENSATED } from '../../workflows/journal.ts'
import { type Assumption, RepairRefused, type RepairRequest } from './repair-request.ts'
import { hasPivot, isTimerEntry } from './repair-tree.ts'
import { follows } from '../../workflows/step-order.ts'
import { type Entry, FROM_OPERATOR, hasEnded, taskOf } from '../../workflows/states.ts'
import { asSettled } from '../../workflows/unknown-outcomes.ts'

const BY_HAND = 'Do the work by hand, and use `--assume succeeded --result JSON --reason TEXT`.'

/** True if the function of a step has run, but the step was halted for a mistake such as an unstorable result. */
export function hasRunUnrecorded(entry: Entry): boolean {
  const task = taskOf(entry)
  if (task.state !== 'halted' || (entry.kind !== 'step' && entry.kind !== 'call')) return false
  // A setback without a code is recognized by its text.
  return (
    task.setback.code === 'HF_WORKFLOW_INVALID' || task.setback.error.includes('The step has run')
  )
}

/** Returns the result that an operator has recorded for a step whose failure the function had already received. */
export function lateResultOf({ step, undo }: Entry): string | undefined {
  return step.state === 'failed' && undo === undefined ? step.lateOutput : undefined
}

/** True if an operator has recorded that a failed step, or one of its children, has taken effect after all. */
export function hasTakenEffectLate(entry: Entry): boolean {
  if (entry.children === undefined) return lateResultOf(entry) !== undefined
  return entry.step.state === 'failed' && entry.children.hasTakenEffect === true
}

function requireResult({ name }: Entry, result: string | undefined): string {
  if (result !== undefined) return result
  throw new RepairRefused(
    `needs the result of step '${name}'`,
    'Pass it as JSON with `--result`, or `--result null` if the function does not use it. ' +
      'Write a Date as {"~date":"2030-01-31T12:00:00Z"}, and a bigint as {"~bigint":"7"}. ' +
      'The tag of a Temporal value is its class, as in {"~PlainDate":"2030-01-31"}.',
  )
}

/** Records the outcome of a step, or of its compensation once that has begun. @throws RepairRefused */
export function assumeOutcome(
  journal: Journal,
  entry: Entry,
  { outcome, result }: Assumption,
  { nowMs }: RepairRequest,
): void {
  const { name, undo, kind, children } = entry
  const isBackward = undo !== undefined || name === ON_COMPENSATED
  const ended = { setback: undefined, endedAtMs: nowMs, isAssumed: true }
  if (isTimerEntry(entry))
    throw new RepairRefused(`waits in step '${name}'`, 'Send it an event, or wait for its timeout.')
  if (outcome === 'succeeded') {
    const output = isBackward ? (result ?? '') : requireResult(entry, result)
    const marked = isBackward ? entry : { ...entry, received: FROM_OPERATOR }
    journal.move(marked, { ...ended, state: 'succeeded', output, effect: 'possible' })
    return
  }
  if (isBackward) throw new RepairRefused('is already being compensated', BY_HAND)
  if (children?.pivot !== undefined && kind === 'fanOut')
    throw new RepairRefused(`has children in step '${name}' that have passed a pivot`, BY_HAND)
  const failure = {
    reason: 'failed',
    step: name,
    message: 'An operator recorded that it failed',
  } as const
  journal.move(entry, {
    ...ended,
    state: 'failed',
    failure,
    // The steps that have handled the failure before must not look as if they had run beside the step.
    endedAtMs: entry.step.setback?.failedAtMs ?? nowMs,
    ...(entry.isPivot && { effect: 'refused' }),
  })
}

/**
 * Records the outcome of an unsettled step from which its run cannot go forward. Whatever the function has received
 * stays as it is, so that a replay takes the same way.
 */
export function settleOutcome(
  journal: Journal,
  entry: Entry,
  assumption: Assumption,
  request: RepairRequest,
): void {
  const settled = journal.set(asSettled(entry, request.nowMs))
  const { step, children } = settled
  const { outcome, result } = assumption
  if (children !== undefined) {
    // The children may have more to do than what was unknown, so a result cannot stand for them.
    if (outcome === 'succeeded')
      journal.set(settled, { children: { ...children, hasTakenEffect: true } })
    return
  }
  if (step.state !== 'failed') return assumeOutcome(journal, settled, assumption, request)
  const lateOutput = outcome === 'succeeded' ? requireResult(entry, result) : undefined
  journal.move(settled, { ...step, lateOutput, isAssumed: true })
}

/**
 * Throws if a pivot among the `standing` steps may have used a result that is about to change. The function could
 * then give the same payment to another step, which has another idempotency key.
 */
export function assertNoPivotFollows(entry: Entry, standing: readonly Entry[]): void {
  // A step learns of the pivots of its children only when they have ended.
  const pivot = standing.find(
    (each) =>
      follows(each, entry) &&
      (hasPivot(each) || (each.children !== undefined && !hasEnded(taskOf(each)))),
  )
  if (pivot !== undefined)
    throw new RepairRefused(
      `may have used the result of '${entry.name}' in step '${pivot.name}', which cannot be taken back`,
      'Settle the remaining steps with `--assume`. If no pivot has taken effect, cancel the run and retry it.',
    )
}

/**
 * Replaces a saved result, and returns the old one. The function must still reach the later steps whose effects stand.
 * If the new result leads it elsewhere, the run is therefore parked before it has another effect.
 *
 * @throws RepairRefused
 */
export function correctResult(
  journal: Journal,
  standing: readonly Entry[],
  { step: name = '', result = '' }: Assumption,
): string {
  const entry = journal.get(name)
  if (entry?.step.state !== 'succeeded' || isTimerEntry(entry))
    throw new RepairRefused(
      `has no saved result of a step '${name}'`,
      'Run `holdfast workflows show` to see its steps.',
    )
  assertNoPivotFollows(entry, standing)
  for (const each of journal.entries)
    if (each.delivery.state === 'pending' && each.step.effect === 'none' && follows(each, entry))
      journal.set(each, { delivery: { state: 'detached' } })
  const step = { ...entry.step, output: result, isAssumed: true }
  journal.set({ ...entry, step }, { received: FROM_OPERATOR })
  return entry.step.output
}
