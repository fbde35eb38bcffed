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

/** The events that a function has received, as far as its later waits depend on them. */
export class TakenEvents {
  /** Their types, including those of earlier cycles. */
  types: readonly string[]
  #count = 0
  /** For each wait, the `types` when the function asked for it. */
  readonly #typesBefore = new Map<string, readonly string[]>()
  /** For each step, the number of events that it and its chain of causes have taken. */
  readonly #countsInChain = new Map<string | undefined, number>()

  constructor(earlierTypes: readonly string[] = []) {
    this.types = earlierTypes
  }

  /** `cause` is the step after whose outcome the function has asked for this one. */
  onRequest({ name, kind }: Request, cause: string | undefined): void {
    const count = this.#countsInChain.get(cause)
    if (count !== undefined) this.#countsInChain.set(name, count)
    if (kind === 'wait') this.#typesBefore.set(name, this.types)
  }

  onEvent(wait: string, type: string): void {
    this.#count += 1
    this.#countsInChain.set(wait, (this.#countsInChain.get(wait) ?? 0) + 1)
    if (!this.types.includes(type)) this.types = [...this.types, type]
  }

  typesBefore(wait: string): readonly string[] {
    return this.#typesBefore.get(wait) ?? []
  }

  /** True if every wait that has taken an event is among the causes of an open step. */
  areAllCausesOf(name: string): boolean {
    return (this.#countsInChain.get(name) ?? 0) === this.#count
  }
}

/** Returns the types of the events that this cycle and the earlier ones have taken. */
export function listTakenTypes(journal: Journal): readonly string[] {
  const own = journal.delivered.flatMap((entry) => takenEventOf(entry)?.type ?? [])
  return [...new Set([...(journal.header.takenTypes ?? []), ...own])]
}

/**
 * Checks the open waits against the events that the run had taken when the function asked for them. A wait that was
 * already open then may have lost a race, so only `assertMayTake` checks it.
 *
 * @throws HF_WORKFLOW_INVALID (further-waits-need-match)
 */
export function assertMayWait(
  open: readonly Request[],
  taken: TakenEvents,
  journal: Journal,
): void {
  for (const request of open) {
    if (request.kind !== 'wait' || request.match !== undefined) continue
    if (hasEnded(journal.get(request.name)?.step)) continue
    const type = request.types.find((each) => taken.typesBefore(request.name).includes(each))
    if (type !== undefined) throw missingMatchError(request, type)
  }
}

/** Checks a wait that is about to take an event. @throws HF_WORKFLOW_INVALID (further-waits-need-match) */
export function assertMayTake(
  request: TimerRequest,
  { type }: StoredEvent,
  taken: TakenEvents,
): void {
  if (request.match === undefined && taken.types.includes(type))
    throw missingMatchError(request, type)
}

function missingMatchError({ name }: TimerRequest, type: string): Error {
  return workflowValues.invalidValue(
    `Step '${name}' waits for an event '${type}', but the run has already taken one, which may have been sent ` +
      'twice. Say which event the step needs, as in `match: (event) => event.payload.draft === draft`. ' +
      'To take every event, add `match: () => true`',
  )
}
