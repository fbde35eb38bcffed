/**
 * Checks that a request that was compensated or refused leaves nothing behind.
 *
 * A compensation does not restore the old rows: a reservation stays, marked as released. So the
 * check looks only at quantities, at states that mean success, and at effects that nothing has tried to undo.
 */
import { formatChanges, listQuantities } from '../../checks/data/compare.ts'
import { namesLog, namesReservation, toWords } from '../../checks/data/names.ts'
import type { RowChange } from '../../checks/data/snapshot.ts'
import { CLIENT } from '../../kernel/process.ts'
import { type Experiment, type Finding, formatSent } from './experiment.ts'
import { describeTransition } from './lineage.ts'
import type { Turn } from './player.ts'

/** What was not undone. */
interface Remainder {
  readonly detail: string
  readonly changes: readonly RowChange[]
}

/** A number with such a name may only ever grow. */
const COUNTER =
  /(?:^|_)(?:count|counter|seq|sequence|next|last|number|failed|failures|cancell?ed|refunded|released)(?:_|$)/

/**
 * Returns a finding if the turn's only request was compensated or refused, but not completely.
 * `completed` is its turn in the baseline, and `isCausedByFault` says that only a directed fault has made it fail.
 */
export function checkCompensation(
  experiment: Experiment,
  turn: Turn,
  {
    completed,
    isCausedByFault = false,
  }: { readonly completed?: Turn | undefined; readonly isCausedByFault?: boolean } = {},
): Finding | undefined {
  const {
    activity,
    sent: [sent, ...others],
  } = turn
  if (sent === undefined || others.length > 0) return undefined
  const { name, isDeclared } = sent.step.endpoint
  const { workflowEvents, compensations, stuckReason } = activity
  // After a fault, the workflow has had minutes. Its compensation may be failing because of what is left.
  const isCompensated =
    activity.isCompensated || stuckReason !== undefined || (isCausedByFault && compensations > 0)
  const isRefused =
    workflowEvents.length === 0 &&
    isDeclared &&
    sent.reply.kind === 'refused' &&
    turn.faults.length === 0
  if (experiment.allows('compensations', name) || !(isCompensated || isRefused)) return undefined
  if (isCompensated) experiment.count('checks', 'compensations')
  const changes = turn.changes.filter(
    ({ table }) => !experiment.ignored.has(table) && !namesLog(table),
  )
  const remainder = isCompensated
    ? (findQuantity(turn, changes, experiment.ignored) ??
      findState(turn, changes, completed) ??
      findProviderEffect(turn, changes, isCausedByFault) ??
      (stuckReason === undefined ? undefined : { detail: stuckReason, changes }))
    : findLoneCommand(turn, changes)
  if (remainder === undefined) return undefined
  return {
    check: `${name} leaves nothing behind when it is ${isCompensated ? 'compensated' : 'refused'}`,
    detail: remainder.detail,
    evidence: [
      'Before (-) and after (+) this request:',
      formatSent(sent),
      ...formatChanges(remainder.changes),
    ],
    allow: ['compensations', name],
    tables: remainder.changes.map(({ table }) => table),
    turn,
  }
}

function findQuantity(
  { activity, backlog }: Turn,
  changes: readonly RowChange[],
  ignored: ReadonlySet<string>,
): Remainder | undefined {
  if (!activity.isCompensated || backlog === Infinity) return undefined
  for (const change of changes) {
    const all = listQuantities(change)
    const left = all.find(({ table, column, from, to }) => {
      // Two totals that grow together, such as `charged` and `refunded`, cancel out.
      const isOffset = all.some(
        (each) => each.column !== column && each.to - each.from === to - from,
      )
      if (ignored.has(`${table}.${column}`)) return false
      // The handler that starts a workflow can also reserve something for it, but more often it only counts.
      const isTaken = activity.workflowWrites.has(table)
        ? !COUNTER.test(toWords(column))
        : namesReservation(column)
      return to < from || (isTaken && !isOffset)
    })
    if (left !== undefined)
      return {
        detail: `${left.table}.${left.column} was ${left.from} before the workflow, and is ${left.to} after its compensation`,
        changes: [change],
      }
  }
  return undefined
}

/** Finds an existing row that a compensated step has left in the state that a successful run gives it. */
function findState(
  { activity, backlog }: Turn,
  changes: readonly RowChange[],
  completed: Turn | undefined,
): Remainder | undefined {
  if (!activity.isCompensated || backlog === Infinity || completed?.activity.compensations !== 0)
    return undefined
  const successful = new Set(completed.changes.map(describeTransition))
  const change = changes.find((each) => {
    const transition = describeTransition(each)
    const writer = activity.workflowWrites.get(each.table)
    return (
      transition.startsWith(`${each.table} updated `) &&
      successful.has(transition) &&
      activity.workflowEvents.some(
        ({ step, change: event }) => step === writer && event === 'step-compensated',
      )
    )
  })
  return (
    change && {
      detail: `a row of ${change.table} has the same state after the compensation as after a successful run`,
      changes: [change],
    }
  )
}

/** Finds a step that had an effect at a provider, and whose compensation had none there. */
function findProviderEffect(
  { activity }: Turn,
  changes: readonly RowChange[],
  isCausedByFault: boolean,
): Remainder | undefined {
  const effects = activity.accepted.filter(
    ({ isExternal, kind }) => isExternal && kind === 'command',
  )
  for (const { callee, operation, workflowStep } of effects) {
    const own = activity.workflowEvents
      .filter(({ step }) => step === workflowStep)
      .map(({ change }) => change)
    const isUndone = effects.some(
      (each) => each.callee === callee && each.workflowStep === undefined,
    )
    const rows = changes.filter(({ table }) => table === `${callee}.requests`)
    // A step that failed by itself may have been declined with a successful status.
    const needsUndo = own.includes('step-completed')
      ? own.includes('step-compensated')
      : isCausedByFault
    if (needsUndo && !isUndone && rows.length > 0)
      return {
        detail: `the step '${workflowStep}' called ${operation}, but the compensation sent ${callee} no new command`,
        changes: rows,
      }
  }
  return undefined
}

/** Finds the command that a prepare phase sent before its handler refused, if no other command followed. */
function findLoneCommand({ activity }: Turn, changes: readonly RowChange[]): Remainder | undefined {
  const [command, ...others] = activity.calls.filter(
    ({ caller, kind }) => caller !== CLIENT && kind === 'command',
  )
  // A provider can decline with a successful status.
  if (command === undefined || others.length > 0 || command.isExternal) return undefined
  const rows = changes.filter(({ table }) => table.startsWith(`${command.callee}.`))
  const hasDeclined = rows.some(({ after }) =>
    /declin|den(?:y|ied)|fail|reject|refus|false/i.test(JSON.stringify(Object.values(after ?? {}))),
  )
  if (rows.length === 0 || hasDeclined) return undefined
  return {
    detail: `it called ${command.operation} before it was refused, and did not undo that`,
    changes: rows,
  }
}
