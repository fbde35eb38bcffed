/**
 * Finds work that was left half done: an effect that is missing, or one without its transaction.
 */
import { CLIENT } from '../../kernel/process.ts'
import {
  at,
  createCounter,
  type Evidence,
  type Finding,
  instanceOf,
  isAccepted,
  lookAt,
  ownerOf,
  quote,
  siteOf,
  times,
} from './evidence.ts'
import type { Call, Effect, History, Reported, Statement } from './history.ts'

/** Finds a handler that gave a definite response although one of its calls had none. */
export function findIgnoredOutcome({
  failing,
  passing,
  passedAtUs,
  isChecked,
}: Evidence): Finding | undefined {
  // Without a passing run, it counts only in the request that has just broken an invariant.
  const breaking = failing.changes.filter(
    (each) => isChecked(each) && each.committedAtUs > (passedAtUs ?? Infinity),
  )
  const own = findUnresolvedCall({
    telemetry: failing.telemetry.filter((event) =>
      breaking.some(({ traceId }) => traceId === event.traceId),
    ),
  })
  // A call may be optional. But a refusal claims that nothing has happened, even if another run got away with it.
  const isDenied = own?.call.outcome === 'unknown' && own.response.refusal !== undefined
  const isNew = passing !== undefined && findUnresolvedCall(passing) === undefined
  const unusual = isNew ? findUnresolvedCall(failing) : undefined
  const found = passing === undefined || isDenied ? own : unusual
  if (found === undefined) return undefined
  const { edge = '', outcome, traceId } = found.call
  const { operation, refusal } = found.response
  const call = failing.calls.findLast(
    (each) => each.traceId === traceId && edge.startsWith(each.edge),
  )
  const response = refusal === undefined ? 'success' : `the business error ${refusal}`
  const problem = outcome === 'unknown' ? 'had an unknown outcome' : 'had failed'
  return lookAt(
    `${operation}: it returned ${response} although its call on ${edge}${at(call ?? {})} ${problem}`,
    operation,
    edge,
    call?.location,
  )
}

function findUnresolvedCall({
  telemetry,
}: Pick<History, 'telemetry'>):
  | { readonly call: Reported; readonly response: Reported }
  | undefined {
  const unresolved = new Map<string, Reported>()
  for (const event of telemetry) {
    const {
      type,
      traceId,
      edge = '',
      operation = '',
      outcome,
      degraded,
      status = 0,
      refusal,
      replayed,
    } = event
    const key = `${traceId} ${(type === 'call.completed' ? edge : operation).split(/[>.]/, 1)[0]}`
    const call = unresolved.get(key)
    if (type === 'call.completed') {
      if ((outcome === 'unknown' || outcome === 'failed') && degraded === undefined)
        unresolved.set(key, event)
      else if (call?.edge === edge && outcome === 'ok' && call.outcome === 'failed')
        unresolved.delete(key)
    } else if (type === 'request.completed') {
      const isDefinite =
        replayed === false && ((status >= 200 && status < 300) || refusal !== undefined)
      if (call !== undefined && isDefinite) return { call, response: event }
      unresolved.delete(key)
    }
  }
  return undefined
}

// A stub may fail by design, so only the calls of clients count.
const isFailure = ({ type, edge, outcome }: Reported): boolean =>
  type === 'call.completed' &&
  edge?.startsWith(`${CLIENT}>`) === true &&
  (outcome === 'failed' || outcome === 'unknown')

/** Finds a call that failed although no fault was injected. */
export function findFailedCall({ failing, passing, faults }: Evidence): Finding | undefined {
  const [first, ...others] =
    faults.length > 0 || passing?.telemetry.some(isFailure)
      ? []
      : failing.telemetry.filter(isFailure)
  if (first === undefined) return undefined
  const count =
    1 + others.filter(({ edge, code }) => edge === first.edge && code === first.code).length
  return lookAt(
    `the edge ${first.edge}: a call failed ${times(count)} with ${first.code}, although no fault was injected`,
    first.edge,
  )
}

/** Finds a write that matched no rows without its handler noticing. */
export function findIneffectiveWrite({
  failing,
  passing,
  isChecked,
}: Evidence): Finding | undefined {
  if (passing === undefined) return undefined
  const isIneffective = (each: Statement): boolean =>
    isChecked(each) && each.rowCount === 0 && each.committedAtUs < Infinity
  const harmless = new Set(passing.statements.filter(isIneffective).map(siteOf))
  const [count, expected] = [
    createCounter(failing.changes, instanceOf),
    createCounter(passing.changes, instanceOf),
  ]
  const write = failing.statements.find(
    (each) =>
      isIneffective(each) &&
      count(each) === 0 &&
      (expected(each) > 0 ||
        (!harmless.has(siteOf(each)) &&
          passing.changes.some((other) => siteOf(other) === siteOf(each)))),
  )
  return (
    write &&
    lookAt(
      `${ownerOf(write)}: ${quote(write)} changed no rows, although it does in the passing run`,
      write,
    )
  )
}

/** Finds the first write that a fault prevented, if it belongs to an event or an acknowledged request. */
export function findLostWrite({
  failing,
  passing,
  without,
  isComplete,
  isChecked,
}: Evidence): Finding | undefined {
  if (passing === undefined || without !== 'the last fault' || !isComplete) return undefined
  const [count, expected] = [
    createCounter(failing.changes, siteOf),
    createCounter(passing.changes, siteOf),
  ]
  const missing = passing.changes.filter((each) => count(each) < expected(each))
  const write = missing.find((each) => isChecked(each) && each.operation === missing[0]?.operation)
  const operation = write?.operation
  if (write === undefined || operation === undefined) return undefined
  const [, subscriber, source, event] = /^([^<]+)<([^.]+)\.(.+)$/.exec(operation) ?? []
  if (event !== undefined) {
    const edge = `${source}>${subscriber}`
    return lookAt(
      `the edge ${edge}: one ${source}.${event} event had no effect. In the passing run, ${operation} committed ${quote(write)} for it`,
      edge,
      write,
    )
  }
  const countSuccesses = ({ calls }: History): number => {
    const own = calls.filter(({ deliveries }) =>
      deliveries.some((each) => each.operation === operation && each.isAcknowledged),
    )
    return new Set(own.map(({ body, key, atUs }) => (key === undefined ? atUs : body))).size
  }
  if (countSuccesses(failing) < countSuccesses(passing) || countSuccesses(passing) === 0)
    return undefined
  return lookAt(
    `${operation}: it returned success without committing ${quote(write)}, which it does in the passing run`,
    write,
  )
}

const listEffects = ({ changes, calls }: History): readonly Effect[] =>
  [
    ...changes,
    ...calls.filter((each) => isAccepted(each) && !each.request.startsWith('GET ')),
  ].toSorted((a, b) => a.atUs - b.atUs)

const nameOf = (effect: Effect): string =>
  'edge' in effect ? `${effect.edge} ${effect.request}` : siteOf(effect)

/** Finds a program that committed one part of its work, and never did the next part. */
export function findAbandonedWork({
  failing,
  passing,
  without,
  isComplete,
  isChecked,
  isCheckedCall,
}: Evidence): Finding | undefined {
  if (passing === undefined || without !== 'the last fault' || !isComplete) return undefined
  const usual = listEffects(passing)
  const [count, expected] = [
    createCounter(listEffects(failing), nameOf),
    createCounter(usual, nameOf),
  ]
  const missing = usual.filter((each) => count(each) < expected(each))
  const [next] = missing
  const matters = missing.some((each) => ('edge' in each ? isCheckedCall(each) : isChecked(each)))
  if (next === undefined || next.operation !== undefined || !matters) return undefined
  const program = 'edge' in next ? next.edge.split('>', 1)[0] : ownerOf(next)
  const done = passing.changes.findLast(
    (each) => ownerOf(each) === program && each.atUs < next.atUs,
  )
  const rest =
    'edge' in next
      ? `${next.request} to ${next.callee}${at(next)} never succeeded`
      : `never committed ${quote(next)}`
  return done && lookAt(`${program}: it committed ${quote(done)}, but ${rest}`, done, next)
}

/** Finds a call that took effect although the handler that made it never committed. */
export function findOrphanedCall(evidence: Evidence): Finding | undefined {
  const { failing, passing } = evidence
  const call =
    passing && !findCallWithoutCommit(passing, evidence)
      ? findCallWithoutCommit(failing, evidence)
      : undefined
  if (call === undefined) return undefined
  return lookAt(
    `${call.operation}: its call ${call.request} on ${call.edge}${at(call)} took effect, but its own transaction was never committed`,
    call.operation,
    call,
  )
}

function findCallWithoutCommit(
  { calls, changes, telemetry }: History,
  evidence: Evidence,
): Call | undefined {
  const { isChecked, isCheckedCall, isComplete } = evidence
  const responses = telemetry.filter(({ type }) => type === 'request.completed')
  const listResponses = ({ operation, traceId }: Call): readonly Reported[] =>
    responses.filter((each) => each.operation === operation && each.traceId === traceId)
  return calls.find((call) => {
    if (!responses.some(({ operation }) => operation === call.operation)) return false
    const tookEffect = isCheckedCall(call)
      ? isAccepted(call)
      : changes.some(
          (each) =>
            isChecked(each) &&
            each.database === call.callee &&
            each.traceId === call.traceId &&
            call.deliveries.some(({ operation }) => operation === each.operation),
        )
    const attempts = calls.filter(
      (each) =>
        each.operation === call.operation &&
        each.request === call.request &&
        each.body === call.body,
    )
    const hasCommitted = attempts.some(
      (attempt) =>
        listResponses(attempt).some(({ status = 0 }) => status >= 200 && status < 300) ||
        changes.some(
          ({ operation, traceId }) =>
            operation === attempt.operation && traceId === attempt.traceId,
        ),
    )
    const isUndone = calls.some(
      (each) =>
        each.traceId === call.traceId &&
        each.callee === call.callee &&
        each.request !== call.request &&
        each.atUs > call.atUs,
    )
    return (
      tookEffect &&
      !hasCommitted &&
      !isUndone &&
      (isComplete || listResponses(call).some(({ refusal }) => refusal))
    )
  })
}

/** Finds a change for which its handler emitted no event, although it does for its other changes. */
export function findMissingEvent(evidence: Evidence): Finding | undefined {
  const { failing, passing, isComplete, isCheckKnown } = evidence
  if (!isComplete || !isCheckKnown || (passing && findSilentChange(passing, evidence)))
    return undefined
  const { write, event, subscriber } = findSilentChange(failing, evidence) ?? {}
  return (
    write &&
    lookAt(
      `${ownerOf(write)}: it committed ${quote(write)} without emitting ${event}, so ${subscriber} did not run. Its other runs emit that event`,
      write,
    )
  )
}

function findSilentChange({ changes, telemetry }: History, { isChecked }: Evidence) {
  const checked = changes.filter(isChecked)
  const emitted = Map.groupBy(
    telemetry.filter(({ type }) => type === 'event.emitted'),
    ({ traceId }) => traceId,
  )
  const listEvents = ({ traceId }: Statement): readonly (string | undefined)[] =>
    emitted.get(traceId)?.map(({ event }) => event) ?? []
  for (const runs of Map.groupBy(checked, siteOf).values()) {
    // Shrinking removes the last operations that do not matter, but not earlier ones.
    const write = runs.at(-1)
    if (write === undefined || listEvents(write).length > 0) continue
    for (const event of new Set(runs.flatMap(listEvents))) {
      const subscriber = checked.find(({ operation }) =>
        operation?.endsWith(`<${event}`),
      )?.operation
      if (subscriber !== undefined) return { write, event, subscriber }
    }
  }
  return undefined
}
