/**
 * The reasons why a difference says nothing about correctness. A run that has one is counted as not judged.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Difference } from '../../checks/data/compare.ts'
import { namesState } from '../../checks/data/names.ts'
import { subtract } from '../../checks/data/snapshot.ts'
import { isQuantityOff, VENDOR_SUFFIX } from './differences.ts'
import { type Disturbance, listNewStates, mustBeIdempotent } from './disturbances.ts'
import { listEnds } from './leftovers.ts'
import type { Played } from './play.ts'
import { lastReply, outcomeOf } from './reply.ts'
import { fits } from './responses.ts'
import { isReversal, listEffects } from './vendor-calls.ts'

/** A run whose result is that of none of its references. */
export interface Mismatch {
  readonly disturbance: Disturbance
  readonly actual: Played
  readonly references: readonly Played[]
  readonly baseline: Played
  readonly listDifferences: (reference: Played) => readonly Difference[]
}

const NOTICED =
  'the application noticed the disturbance, and ran code that no undisturbed run reaches'

/** Returns the reason why a run cannot be judged, if there is one. */
export function findExcuse(mismatch: Mismatch): string | undefined {
  const { disturbance, actual, references, baseline, listDifferences } = mismatch
  const { kind } = disturbance
  const last = actual.sent.at(-1)
  if (kind === 'deploy' || kind === 'webhook' || last === undefined) return undefined
  if (kind === 'repeat')
    return mustBeIdempotent(baseline, last) && !hasNewTransition(actual)
      ? undefined
      : `${last.request.name} has no idempotency key, and takes effect each time it is sent`
  if (isNew(mismatch, listEnds))
    return 'a workflow has ended at another step, so only its compensation was checked'
  if (actual.plan.at?.fault === 'outage')
    return references.every(
      (each) => each.sent.length < actual.sent.length || listDifferences(each).some(isQuantityOff),
    )
      ? undefined
      : 'the result after an outage differs, but not in a quantity'
  return kind === 'fault' || kind === 'abandon' ? excuseFault(mismatch) : excuseRace(mismatch)
}

function excuseRace(mismatch: Mismatch): string | undefined {
  const { actual } = mismatch
  // A server can turn a request away with a successful status, as in `{ outcome: 'busy' }`.
  const isSlow = actual.plan.at?.afterMs !== undefined
  const listOutcomes = ({ sent }: Played): readonly string[] =>
    sent
      .map(lastReply)
      .filter((each) => isSlow || each.kind === 'ok')
      .map(outcomeOf)
  if (actual.disturbed?.phase === 'request' && isNew(mismatch, listOutcomes))
    return 'the application noticed the race, and gave a response that no serial order has'
  return isNew(mismatch, listOperations) ? NOTICED : undefined
}

/** The application may undo a call whose outcome it does not know, or record an attempt that has failed. */
function excuseFault(mismatch: Mismatch): string | undefined {
  const { disturbance, actual, references, listDifferences } = mismatch
  const { kind, call } = disturbance
  const hasFailed = actual.sent.slice(-1).some((each) => lastReply(each).kind !== 'ok')
  const isRecorded = references.some(
    (each) =>
      (each.sent.length === actual.sent.length || hasFailed) &&
      listDifferences(each).every(onlyAddsRows),
  )
  if (kind === 'abandon' && isRecorded && (wasCleanedUp(actual) || leavesOnlyDrafts(mismatch)))
    return 'a failed request has left only a record of its attempt'
  const hasOnlyRecord = (reference: Played): boolean =>
    fits(disturbance, actual, reference) && listDifferences(reference).every(recordsFailure)
  if (call !== undefined && references.some(hasOnlyRecord))
    return 'the application has kept a record of the call that failed'
  if (!isNew(mismatch, listOperations)) return undefined
  const isUndone = isNew(mismatch, listReversals) && !undoesCommittedWork(mismatch)
  return isUndone || (call !== undefined && isRecorded) ? NOTICED : undefined
}

/** True if the list of the disturbed run has an item that no reference has. */
function isNew(
  { actual, references }: Mismatch,
  list: (played: Played) => readonly string[],
): boolean {
  return list(actual).some((each) => !references.flatMap(list).includes(each))
}

function listOperations({ commits, vendorCalls }: Played): readonly string[] {
  const commands = vendorCalls.filter(({ kind }) => kind !== 'query')
  return [...commits.flatMap(({ writes }) => writes), ...commands.map(({ name }) => name)]
}

function listReversals({ vendorCalls }: Played): readonly string[] {
  return vendorCalls.filter(isReversal).map(({ name }) => name)
}

/** True if the copy of a request without a key has made another move, as one for the next stage or row does. */
function hasNewTransition(played: Played): boolean {
  const { length } = played.sent
  const further = subtract(
    listNewStates(played, length - 1),
    listNewStates(played, length - 2),
    String,
  )
  return played.sent.at(-1)?.request.isIdempotent === false && further.length > 0
}

function onlyAddsRows({ table, expected }: Difference): boolean {
  return expected.length === 0 && !table.endsWith(VENDOR_SUFFIX)
}

function recordsFailure(difference: Difference): boolean {
  const texts = difference.actual.map((row) => JSON.stringify(Object.values(row)))
  return onlyAddsRows(difference) && texts.every((text) => /fail|error|\b503\b/i.test(text))
}

/** True if background work has changed a row that the failed request has added. */
function wasCleanedUp({ commits, plan }: Played): boolean {
  const added = commits
    .filter(({ place }) => place.request === plan.until && place.phase === 'request')
    .flatMap(({ changes }) => changes.filter(({ before }) => before === undefined))
  return commits
    .filter(({ place }) => place.request === plan.until && place.phase !== 'request')
    .flatMap(({ changes }) => changes)
    .some(({ table, before }) =>
      added.some((each) => each.table === table && isDeepStrictEqual(each.after, before)),
    )
}

/**
 * True if background work has continued a failed request, up to the effects, the rows, the states and the quantities of
 * the whole request. `differences` are those to that result.
 */
export function wasCompleted(actual: Played, differences: readonly Difference[]): boolean {
  const isDetail = (each: Difference): boolean =>
    actual.rows.has(each.table) && each.columns?.some(namesState) === false && !isQuantityOff(each)
  return wasCleanedUp(actual) && differences.every(isDetail)
}

/** True if the request has only added rows that it would have completed later, such as a pending order. */
function leavesOnlyDrafts({ actual, references, listDifferences }: Mismatch): boolean {
  const [whole, without] = references
  if (whole === undefined || without === undefined) return false
  const completed = whole.commits
    .filter(({ place }) => place.request === actual.plan.until && place.phase === 'request')
    .flatMap(({ changes }) => changes)
    .filter(({ before }) => before !== undefined)
    .map(({ table }) => table)
  return listDifferences(without).every(
    (each) => onlyAddsRows(each) && completed.includes(each.table),
  )
}

/** True if the rows say that the request has succeeded, although its calls were undone and not made again. */
function undoesCommittedWork({ actual, references: [whole], listDifferences }: Mismatch): boolean {
  if (!whole?.commits.some(({ place }) => place.request === actual.plan.until)) return false
  const hasSameRows = listDifferences(whole).every(({ table }) => !actual.rows.has(table))
  return hasSameRows && countNetEffects(actual) < countNetEffects(whole)
}

function countNetEffects({ vendorCalls }: Played): number {
  return listEffects(vendorCalls).reduce((sum, each) => sum + (isReversal(each) ? -1 : 1), 0)
}
