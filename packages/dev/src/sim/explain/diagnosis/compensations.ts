/**
 * Finds an effect of a workflow step that its compensation has left in place.
 */
import { at, type Evidence, type Finding, isAccepted, lookAt, quote } from './evidence.ts'
import type { Effect, History, Statement } from './history.ts'

/** What a compensated workflow did to the data that the check read. */
interface CompensatedWorkflow {
  readonly done: readonly Effect[]
  readonly undone: readonly Effect[]
  /** Names the step that had an effect, and says what became of it. */
  readonly blame: (effect: Effect, outcome: string, ...others: readonly Statement[]) => Finding
}

/** Finds a compensated workflow that changed a database or a stub, and undid nothing there. */
export function findMissingCompensation(evidence: Evidence): Finding | undefined {
  for (const { done, undone, blame } of listCompensated(evidence.failing, evidence)) {
    const targets = new Set(undone.flatMap(targetsOf))
    const left = done.find((each) => !targetsOf(each).some((target) => targets.has(target)))
    if (left !== undefined)
      return blame(left, 'its compensation changed nothing there that the check reads')
  }
  return undefined
}

/** Finds a compensation that changed some of the tables that its step had changed, and no others. */
export function findPartialCompensation(evidence: Evidence): Finding | undefined {
  const { failing, passing } = evidence
  const find = (history: History): Finding | undefined => {
    for (const { done, undone, blame } of listCompensated(history, evidence))
      for (const left of done.filter(isStatement)) {
        const isNear = (each: Effect): each is Statement =>
          isStatement(each) && each.database === left.database
        const changed = done.filter(isNear).flatMap(({ writes }) => writes)
        const undoing = undone.filter(isNear)
        const isPartial = undoing
          .flatMap(({ writes }) => writes)
          .every((table) => changed.includes(table) && !left.writes.includes(table))
        const [first] = undoing
        if (first !== undefined && isPartial)
          return blame(
            left,
            `its compensation ran ${quote(first)} but did not change ${left.writes.join(' or ')}`,
            first,
          )
      }
    return undefined
  }
  return passing && find(passing) ? undefined : find(failing)
}

function listCompensated(history: History, evidence: Evidence): readonly CompensatedWorkflow[] {
  const { telemetry } = history
  // The final checks can run before the response to a run's last commit has arrived.
  const ended = evidence.isComplete
    ? /^(?:compensating|compensated|failed)$/
    : /^(?:compensated|failed)$/
  const ends = telemetry.filter(({ change = '' }) => evidence.isCheckKnown && ended.test(change))
  return ends.map(({ workflow, id, traceId }) => {
    const own = telemetry.filter((each) => each.workflow === workflow && each.id === id)
    const turnUs = own.find(({ change }) => change === 'compensating')?.atUs ?? 0
    const effects = listCheckedEffects(history, evidence, traceId)
    const findStep = ({ atUs }: Effect): string | undefined =>
      own.findLast((each) => each.change === 'step-started' && each.atUs <= atUs)?.step
    return {
      done: effects.filter((each) => each.atUs < turnUs && findStep(each) !== undefined),
      undone: effects.filter(({ atUs }) => atUs >= turnUs),
      blame: (effect, outcome, ...others) => {
        const step = findStep(effect)
        const hasRun = own.some(
          (each) => each.change === 'compensation-started' && each.step === step,
        )
        const what = isStatement(effect)
          ? `committed ${quote(effect)}`
          : `sent ${effect.request} to ${effect.callee}${at(effect)}`
        return lookAt(
          `step '${step}' of workflow ${workflow} ${id}: it ${what}, and ${hasRun ? outcome : 'no compensation ran for it'}`,
          `${workflow}/${step}`,
          effect.location,
          ...others,
        )
      },
    }
  })
}

function listCheckedEffects(
  history: History,
  { isChecked, isCheckedCall }: Evidence,
  traceId: string | undefined,
): readonly Effect[] {
  const calls = history.calls.filter(
    (each) => each.traceId === traceId && isCheckedCall(each) && isAccepted(each),
  )
  return [
    ...history.changes.filter((each) => each.traceId === traceId && isChecked(each)),
    // A compensation may repeat the call in order to learn its result.
    ...calls.filter(
      (call) =>
        calls.find((each) => each.request === call.request && each.body === call.body) === call,
    ),
  ]
}

/** A compensation may write to another table than its step, but not to another database. */
function targetsOf(effect: Effect): readonly string[] {
  if (!isStatement(effect)) return [effect.callee]
  // A workflow's own database also records its end, which undoes nothing.
  const isLocal = /^[^.<]+[:#]/.test(effect.operation ?? '')
  return isLocal ? effect.writes.map((table) => `${effect.database} ${table}`) : [effect.database]
}

function isStatement(effect: Effect): effect is Statement {
  return !('edge' in effect)
}
