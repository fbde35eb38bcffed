/**
 * Decides which of the right results a disturbed run may have, given what its client was told.
 */
import { namesIssuedValue } from '../../checks/data/names.ts'
import { subtract } from '../../checks/data/snapshot.ts'
import { overwritesNewerState } from './differences.ts'
import type { Disturbance } from './disturbances.ts'
import type { Played, Sent } from './play.ts'
import { lastReply, outcomeOf, type Reply } from './reply.ts'

/** True if the responses of a run allow it to have the result of a reference. */
export function fits({ kind, plan }: Disturbance, actual: Played, reference: Played): boolean {
  if (['repeat', 'webhook', 'abandon', 'deploy'].includes(kind)) return true
  const own = actual.sent.slice(plan.until)
  const times = reference.sent.slice(plan.until).length
  if (kind === 'fault')
    return own.every((each) =>
      times === 0 ? lastReply(each).kind !== 'ok' : times <= each.replies.length,
    )
  if (countRepeatedValues(actual) > countRepeatedValues(reference)) return false
  const isReversed = times === 2 && reference.sent.at(-1)?.index !== own.at(-1)?.index
  if (isReversed && overwritesNewerState(actual)) return false
  // Two copies of one request may both succeed, provided that the result is right.
  const isCopy = new Set(own.map(({ index }) => index)).size === 1
  return (isCopy && times === 2) || hasSameReplies(actual, reference, outcomeOf)
}

/** Counts the responses to different requests of one operation that have issued the same ID or number. */
function countRepeatedValues({ sent }: Played): number {
  const accepted = new Map(
    sent.filter((each) => lastReply(each).kind === 'ok').map((each) => [each.index, each]),
  )
  const issued = [...accepted.values()].flatMap((each) =>
    Object.entries(Object(lastReply(each).body))
      .filter(([name, value]) => namesIssuedValue(name) && typeof value !== 'object')
      .map((field) => JSON.stringify([each.request.name, field])),
  )
  return issued.length - new Set(issued).size
}

/** A request that was not accepted may be missing from the reference. */
export function hasSameReplies(
  actual: Played,
  reference: Played,
  describe: (reply: Reply) => string,
): boolean {
  const keyOf = (sent: Sent): string => `${sent.index} ${describe(lastReply(sent))}`
  const unmatched = subtract(actual.sent, reference.sent, keyOf)
  const isComplete = subtract(reference.sent, actual.sent, keyOf).length === 0
  return isComplete && unmatched.every((each) => lastReply(each).kind !== 'ok')
}
