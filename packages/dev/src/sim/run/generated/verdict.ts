/**
 * Decides whether a correct system could give the result of a race or of a request with faults.
 *
 * Every rule here excuses a difference, and so trades a missed bug for a false alarm.
 */
import { type Difference, listQuantities } from '../../checks/data/compare.ts'
import { outcomeOf } from '../../requests/reply.ts'
import type { DirectedFault } from '../../requests/directed-fault.ts'
import type { Move, Sent, Turn } from './player.ts'
import { isIdempotent } from '../../requests/step.ts'
import { namesIssuedValue } from '../../checks/data/names.ts'
import { isObject } from '../../../map/index.ts'

/** False if a move's result says nothing about correctness. `baseline` has the turn of each of its steps. */
export function isJudged(
  { sent, faults, activity, backlog }: Turn,
  baseline: readonly Turn[],
): boolean {
  const { compensations } = activity
  if (backlog === Infinity) return false
  const usual = baseline.flatMap((turn) => turn.sent).map(({ reply }) => outcomeOf(reply))
  const isAccepted = ({ reply }: Sent): boolean =>
    reply.kind === 'ok' && usual.includes(outcomeOf(reply))
  // Workflows are not isolated: one that is compensated later can make another fail.
  if (sent.length > 1) return compensations <= 1 && (faults.length === 0 || sent.every(isAccepted))
  // A workflow may give up under faults, and nothing is promised about a request that was not acknowledged.
  const hasGivenUp = baseline.some((each) => compensations > each.activity.compensations)
  const isAcknowledged = sent.every(
    ({ reply }) => reply.kind === 'ok' || reply.kind === baseline[0]?.sent[0]?.reply.kind,
  )
  return faults.length > 0 && !hasGivenUp && isAcknowledged
}

/** Lists the undisturbed moves that may give the same result. The original order comes after the others. */
export function listSerialMoves(
  { sent, activity }: Turn,
  baseline: readonly Turn[],
): readonly Move[] {
  if (sent.length === 1) return [{ steps: sent.map(({ step }) => step) }]
  const usual = baseline.flatMap((turn) => turn.sent).map(({ reply }) => outcomeOf(reply))
  // A server may turn away a request because of a conflict, provided that the request has no effect.
  const isTurnedAway = ({ reply }: Sent): boolean =>
    reply.kind === 'refused' ||
    reply.status === 503 ||
    (reply.kind === 'ok' && !usual.includes(outcomeOf(reply))) ||
    (reply.kind === 'failed' && activity.hasSerializationFailure)
  const accepted = sent.filter((each) => !isTurnedAway(each))
  const subsets = [
    ...(accepted.length < sent.length ? [accepted] : []),
    // Requests with the same response may have shared one unique job, however briefly it ran.
    ...(activity.hasJobs ? listWithoutTwins(sent) : []),
  ]
  const orders = [...subsets, sent].flatMap(permute)
  const moves = orders.map((order) => ({ steps: order.map(({ step }) => step) }))
  // A request may rightly act on another's unfinished work, for example by joining its job.
  const maySeeWork =
    activity.hasJobs || new Set(sent.map(({ step }) => step.endpoint.name)).size > 1
  return maySeeWork
    ? [...moves, ...moves.map((move) => ({ ...move, pace: 'back-to-back' as const }))]
    : moves
}

/** Lists the subsets that leave out some of the requests with equal responses. */
function listWithoutTwins(sent: readonly Sent[]): readonly (readonly Sent[])[] {
  const groups = Map.groupBy(sent, ({ step, reply }) =>
    JSON.stringify([step.endpoint.name, reply.body]),
  )
  const twins = [...groups.values()].find(({ length }) => length > 1) ?? []
  return twins.flatMap((twin) => [
    sent.filter((each) => each === twin || !twins.includes(each)),
    ...(twins.length > 2 ? [sent.filter((each) => each !== twin)] : []),
  ])
}

function permute<Item>(items: readonly Item[]): readonly (readonly Item[])[] {
  if (items.length <= 1) return [items]
  return items.flatMap((item, index) =>
    permute(items.toSpliced(index, 1)).map((rest) => [...rest, item]),
  )
}

/** True if a serial turn accounts for the actual one, although their data has these differences. */
export function isExplained(
  actual: Turn,
  serial: Turn,
  differences: readonly Difference[],
): boolean {
  const isSameOutcome = serial.sent.every(({ step, reply }) =>
    actual.sent.some((each) => each.step === step && outcomeOf(each.reply) === outcomeOf(reply)),
  )
  // Two services that number their records need not see the requests in the same order.
  if (actual.sent.length > 1)
    return (
      differences.every(({ isPermuted }) => isPermuted) &&
      !repeatsIssuedValue(actual.sent, serial.sent) &&
      (isSameOutcome || isHarmlessRepeat(actual))
    )
  if (differences.length === 0 || actual.backlog > serial.backlog) return true
  if (actual.sent.some(({ step, attempts }) => attempts > 1 && !isIdempotent(step)))
    return !differences.some(({ table }) => listCostlyTables(actual).includes(table))
  return actual.faults.some((fault) =>
    isHandled(fault, { actual, serial, differences, isSameOutcome }),
  )
}

/** True if two responses have the same ID or number, although each got its own when they were serial. */
export function repeatsIssuedValue(actual: readonly Sent[], serial: readonly Sent[]): boolean {
  const compared = actual.filter(({ step }) => serial.some((each) => each.step === step))
  const usual = listRepeatedFields(serial)
  return listRepeatedFields(compared).some((field) => !usual.includes(field))
}

function listRepeatedFields(sent: readonly Sent[]): readonly string[] {
  const issued = sent
    .filter(({ reply }) => reply.kind === 'ok')
    .flatMap(({ step, reply: { body } }) =>
      Object.entries(isObject(body) ? body : {})
        .filter(([name, value]) => namesIssuedValue(name) && typeof value !== 'object')
        .map(([name, value]) => ({ field: `${step.endpoint.name} ${name}`, value })),
    )
  return issued
    .filter((one) =>
      issued.some(
        (other) => other !== one && other.field === one.field && other.value === one.value,
      ),
    )
    .map(({ field }) => field)
}

/** Two deletions of one row, or two copies of one request, may both succeed if the data is right. */
function isHarmlessRepeat({ sent }: Turn): boolean {
  if (sent.some(({ reply }) => reply.kind === 'failed')) return false
  const contents = sent.map(({ step, input }) =>
    JSON.stringify([step.endpoint.name, step.user, input]),
  )
  return (
    new Set(contents).size === 1 ||
    sent.some(({ step }) => step.endpoint.route.startsWith('DELETE '))
  )
}

/**
 * Lists the tables with a changed quantity, and those of providers. A request that is retried without
 * any ID may add a second row elsewhere.
 */
export function listCostlyTables({ changes, activity }: Turn): readonly string[] {
  return [
    ...changes
      .flatMap(listQuantities)
      .filter(({ column }) => !/count$/i.test(column))
      .map(({ table }) => table),
    ...activity.accepted
      .filter(({ isExternal }) => isExternal)
      .map(({ callee }) => `${callee}.requests`),
  ]
}

/** True if the application noticed a fault and took another path that may be right. */
function isHandled(
  fault: DirectedFault,
  seen: {
    readonly actual: Turn
    readonly serial: Turn
    readonly differences: readonly Difference[]
    readonly isSameOutcome: boolean
  },
): boolean {
  const { actual, serial, differences, isSameOutcome } = seen
  if (!('call' in fault) || fault.kind === 'crash') return !isSameOutcome
  const { caller, callee } = fault.call
  // The call has succeeded in the end. Further rows may record its attempts.
  if (fault.isOutage)
    return differences.every(({ actual: rows, expected }) => rows.length > expected.length)
  // The call had no effect, and the caller has said so or recorded it.
  if (fault.kind === 'connection-refused')
    return (
      !isSameOutcome ||
      differences.some(
        ({ table, actual: rows }) => table.startsWith(`${caller}.`) && rows.length > 0,
      )
    )
  // The call may have had an effect, and the caller has sent another command to undo it.
  return actual.activity.accepted.some(
    (call) =>
      call.callee === callee &&
      call.kind === 'command' &&
      !serial.activity.calls.some(({ operation }) => operation === call.operation),
  )
}
