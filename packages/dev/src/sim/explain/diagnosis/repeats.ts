/**
 * Finds an effect that happened more often than in the passing run.
 */
import { CLIENT } from '../../kernel/process.ts'
import {
  at,
  createCounter,
  type Evidence,
  type Finding,
  instanceOf,
  lookAt,
  ownerOf,
  quote,
  siteOf,
  times,
} from './evidence.ts'
import type { Call, Delivery, History, Statement } from './history.ts'
import { listRaces } from './races.ts'

/** Matches the digest of a body that has no content, such as `{}` or `null`. */
const EMPTY_BODY = /^[0-4] B/

/** The copies of one request. */
type Copies = readonly [Call, ...Call[]]

/** Finds a request that was handled more than once, and had its effect each time. */
export function findRepeatedRequest(evidence: Evidence): Finding | undefined {
  const { failing, passing, without } = evidence
  const expected = without === 'the last fault' && passing ? groupCopies(passing) : undefined
  const found = [...groupCopies(failing)].flatMap(([name, copies]) => {
    const count = countDeliveries(copies)
    // Without a run to compare, equal requests may be separate intents unless they share an origin.
    const isRepeated = expected
      ? count > Math.max(1, countDeliveries(expected.get(name) ?? []))
      : count > 1 && haveOneOrigin(copies, failing)
    if (!isRepeated) return []
    const write = findWriteOfEach(copies, evidence)
    const usual = countDeliveries(expected?.get(name) ?? [])
    return write !== undefined || changesStub(copies, evidence) ? [{ copies, write, usual }] : []
  })
  // A repeated request repeats its own calls, which is harmless if they keep their keys.
  const {
    copies,
    write,
    usual = 0,
  } = found.find((each) => countKeys(each.copies) > 1) ?? found[0] ?? {}
  if (copies === undefined) return undefined
  const [first] = copies
  const { edge, callee, request, operation } = first
  const keys = describeKeys(copies)
  const effect = write === undefined ? '' : `, and ran ${quote(write)} more than once`
  const handled = `handled the same ${request} request ${times(countDeliveries(copies))}${usual > 1 ? ` instead of ${usual}` : ''}, ${keys}${effect}`
  const text = `the edge ${edge}: ${callee} ${handled}`
  const [caller] = edge.split('>', 1)
  // Any client may repeat a request, so it is the handler that has to change.
  if (caller === CLIENT && write?.operation !== undefined && countKeys(copies) === 1)
    return lookAt(`${write.operation}: it ${handled}${describeOverlap(copies, evidence)}`, write)
  if (caller === CLIENT || (operation ?? first.location) === undefined)
    return lookAt(text, edge, write)
  return lookAt(
    `${text}. It was sent by ${operation ?? caller}${at(first)}`,
    first,
    operation,
    write,
  )
}

/** A client's retry starts a new trace, but has the same idempotency key. */
function haveOneOrigin(copies: Copies, { calls }: History): boolean {
  const origins = copies.map(({ traceId }) => {
    const first = calls.find((each) => traceId !== undefined && each.traceId === traceId)
    return first?.key === undefined ? traceId : `${first.edge} ${first.request} ${first.key}`
  })
  return origins.every((each) => each !== undefined && each === origins[0])
}

/** A handler that looks for an earlier copy is idempotent only until two copies overlap. */
function describeOverlap(copies: Copies, evidence: Evidence): string {
  const deliveries = copies.flatMap((each) => each.deliveries)
  const race = listRaces(evidence.failing, evidence).find(({ missed, write }) =>
    [missed, write].every((statement) => deliveries.some((each) => hasSent(each, statement))),
  )
  return race ? `. One copy ran ${quote(race.read)} before another had committed` : ''
}

/** The last segment of a PUT's path may be its key, so the body identifies such a request. */
function groupCopies({ calls }: History): ReadonlyMap<string, Copies> {
  const groups = new Map<string, Copies>()
  for (const call of calls.filter(({ deliveries }) => deliveries.length > 0)) {
    const route =
      call.request.startsWith('PUT ') && !EMPTY_BODY.test(call.body)
        ? call.request.replace(/\/[^/]*$/, '')
        : call.request
    const name = `${call.edge} ${route} ${call.body}`
    const earlier = groups.get(name)
    groups.set(name, earlier === undefined ? [call] : [...earlier, call])
  }
  return groups
}

function countDeliveries(copies: readonly Call[]): number {
  return copies.reduce((sum, { deliveries }) => sum + deliveries.length, 0)
}

function countKeys(copies: Copies): number {
  return new Set(copies.map(({ key, request }) => key ?? request)).size
}

function describeKeys(copies: Copies): string {
  const [{ key }] = copies
  if (countKeys(copies) > 1)
    return key === undefined ? 'under different paths' : 'under different idempotency keys'
  return key === undefined ? 'without an idempotency key' : `with the idempotency key ${key}`
}

/** Returns a checked write that several deliveries made, and that the passing run has less often. */
function findWriteOfEach(
  copies: Copies,
  { failing, passing, isChecked }: Evidence,
): Statement | undefined {
  const deliveries = copies.flatMap((each) => each.deliveries)
  const handler = deliveries.find(({ operation }) => operation !== undefined)?.operation
  const own = failing.changes.filter(
    (each) =>
      isChecked(each) &&
      each.database === copies[0].callee &&
      each.operation === handler &&
      !copies[0].request.startsWith('GET ') &&
      deliveries.some((delivery) => hasSent(delivery, each)),
  )
  const [count, expected] = [
    createCounter(failing.changes, siteOf),
    createCounter(passing?.changes ?? [], siteOf),
  ]
  return own.find(
    (each) =>
      count(each) > expected(each) &&
      own.some((other) => siteOf(other) === siteOf(each) && other.transaction !== each.transaction),
  )
}

/** Overlapping transactions share a period, so the trace decides where it is known. */
function hasSent({ startUs, endUs, traceId }: Delivery, statement: Statement): boolean {
  const isOther = traceId !== undefined && (statement.traceId ?? traceId) !== traceId
  return !isOther && startUs <= statement.atUs && statement.atUs <= endUs
}

/** A stub ignores a repeated key. Without a key, equal responses with content are those of a read. */
function changesStub(copies: Copies, { isCheckedCall }: Evidence): boolean {
  const accepted = copies.flatMap(({ deliveries }) =>
    deliveries.flatMap(({ success, changedNothing }) => (changedNothing ? [] : (success ?? []))),
  )
  if (!isCheckedCall(copies[0])) return false
  if (countKeys(copies) > 1) return true
  if (accepted.length < 2) return false
  return (
    copies[0].key === undefined &&
    (new Set(accepted).size > 1 || EMPTY_BODY.test(accepted[0] ?? ''))
  )
}

/** Finds a write that a fault made happen again, with the same values. */
export function findRepeatedWrite({
  failing,
  passing,
  without,
  isChecked,
}: Evidence): Finding | undefined {
  if (passing === undefined || without !== 'the last fault') return undefined
  const [count, expected] = [
    createCounter(failing.changes, instanceOf),
    createCounter(passing.changes, instanceOf),
  ]
  const [total, expectedTotal] = [
    createCounter(failing.changes, siteOf),
    createCounter(passing.changes, siteOf),
  ]
  const write = failing.changes.find(
    (each) =>
      isChecked(each) &&
      expected(each) > 0 &&
      count(each) > expected(each) &&
      total(each) > expectedTotal(each),
  )
  return (
    write &&
    lookAt(
      `${ownerOf(write)}: it committed ${quote(write)} ${times(count(write))} with the same values, but only ${times(expected(write))} in the passing run`,
      write,
    )
  )
}

const findCallWithUsedKey = ({ calls }: History): Call | undefined => {
  const acknowledged = calls.filter(
    ({ key, deliveries }) =>
      key !== undefined && deliveries.some(({ isAcknowledged }) => isAcknowledged),
  )
  const groups = Map.groupBy(acknowledged, ({ edge, request, key }) => `${edge} ${request} ${key}`)
  return [...groups.values()].flatMap((group) =>
    // Keys belong to an end user, so it counts only if the second request got a stored response.
    group.filter(
      ({ body, deliveries }) =>
        body !== group[0]?.body &&
        deliveries.every(
          ({ success }) => success === undefined || success === group[0]?.deliveries[0]?.success,
        ),
    ),
  )[0]
}

/** Finds two different requests that were sent under one key, and were both acknowledged. */
export function findSharedKey({ failing, passing, isCheckedCall }: Evidence): Finding | undefined {
  const call = passing && findCallWithUsedKey(passing) ? undefined : findCallWithUsedKey(failing)
  if (call === undefined || !(isCheckedCall(call) || call.edge.startsWith(`${CLIENT}>`)))
    return undefined
  return lookAt(
    `the edge ${call.edge}: two different ${call.request} requests${at(call)} had the idempotency key ${call.key}, and the second got the response of the first`,
    call,
  )
}
