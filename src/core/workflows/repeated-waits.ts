/**
 * The rule for a run that waits for one type of event more than once. It does no I/O.
 *
 * An event is kept until a wait takes it, so the second of two clicks on one approval would end the next wait too. Only
 * the application can tell that from a real second approval. A default idempotency key was rejected, because it would
 * drop a real one with the same payload.
 *
 * Invariants:
 *   further-waits-need-match: Once a run has taken an event, in any cycle, a wait without `match` takes no other event
 *     of that type. Waits that have ended are not checked, so a run that has passed one can continue.
 */
import type { Journal } from './journal.ts'
import type { Request, TimerRequest } from './requests.ts'
import { type Entry, hasEnded, savedOutputOf } from './states.ts'
import type { StoredEvent } from './send-event.ts'
import { workflowValues } from './values.ts'

/** Returns the event that a step has taken, if it is a wait. */
export function takenEventOf(entry: Entry): StoredEvent | undefined {
  const output = entry.kind === 'wait' && savedOutputOf(entry)
  return output ? JSON.parse(output) : undefined
}

/** Returns the types of the events that earlier cycles and some entries of this one have taken. */
export function listTakenTypes(
  journal: Journal,
  entries: readonly Entry[] = journal.delivered,
): readonly string[] {
  const own = entries.flatMap((entry) => takenEventOf(entry)?.type ?? [])
  return [...new Set([...(journal.header.takenTypes ?? []), ...own])]
}

/**
 * Checks the open waits against the events that the run had taken when the function asked for them. A wait that was
 * already open then may have lost a race, so only `assertMayTake` checks it. `causes` is that of the replay.
 *
 * @throws HF_WORKFLOW_INVALID (further-waits-need-match)
 */
export function assertMayWait(
  open: readonly Request[],
  causes: ReadonlyMap<string, string | undefined>,
  journal: Journal,
): void {
  for (const request of open) {
    if (request.kind !== 'wait' || request.match !== undefined) continue
    if (hasEnded(journal.get(request.name)?.step)) continue
    const { delivered } = journal
    const cause = delivered.findIndex(({ name }) => name === causes.get(request.name))
    const taken = listTakenTypes(journal, delivered.slice(0, cause + 1))
    const type = request.types.find((each) => taken.includes(each))
    if (type !== undefined) throw missingMatchError(request, type)
  }
}

/** Checks a wait that is about to take an event. @throws HF_WORKFLOW_INVALID (further-waits-need-match) */
export function assertMayTake(
  request: TimerRequest,
  { type }: StoredEvent,
  journal: Journal,
): void {
  if (request.match === undefined && listTakenTypes(journal).includes(type))
    throw missingMatchError(request, type)
}

function missingMatchError({ name }: TimerRequest, type: string): Error {
  return workflowValues.invalidValue(
    `Step '${name}' waits for an event '${type}', but the run has already taken one, which may have been sent ` +
      'twice. Say which event the step needs, as in `match: (event) => event.payload.draft === draft`. ' +
      'To take every event, add `match: () => true`',
  )
}
