/**
 * Reads and matches the events that no wait has taken. The planner and the check of a release use the same code.
 *
 * Invariants:
 *   unreadable-event-stops-the-run: A run does not go forward while it holds an event that this release cannot read.
 *     The event may be a fraud hold, so neither a timeout nor a later approval may overtake it. The run can still be
 *     canceled.
 *   throwing-match-stops-the-run: The same holds if a wait's `match` throws for an event before it has selected an
 *     earlier one.
 *   leftover-events-stay-stored: The events that a run holds when it ends are reported as left over. They stay stored,
 *     because a repair can continue the run.
 */
import { epochMs } from '../db/sql-times.ts'
import type { FinalStatement } from '../db/database.ts'
import { describeError, toStoredText } from '../runtime/background/stored-values.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import type { Journal } from './journal.ts'
import { parseAccepted } from './received-values.ts'
import type { Request, TimerRequest } from './requests.ts'
import { eventValue } from './value-schemas.ts'
import type { StoredEvent } from './send-event.ts'
import { describeProblem, workflowValues } from './values.ts'
import { decrypt, eventPart, type Place } from '../encryption/values.ts'

/** An event that no wait has taken. */
export interface PendingEvent extends StoredEvent {
  readonly number: number
  readonly receivedAtMs: number
}

const { invalidValue } = workflowValues

/** Returns the SQL for the `PendingEvent`s that meet a condition, as a JSON array. */
export const pendingEventsSql = (condition: string): string => `(
  select coalesce(json_agg(json_build_object(
    'number', number, 'type', type, 'version', version, 'payload', payload,
    'receivedAtMs', ${epochMs('received_at')}
  ) order by number), '[]')
  from hf.workflow_event
  where ${condition}
)`

/** Returns the events of a run with their own payloads. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED */
export function decryptEvents(
  place: Place,
  events: readonly PendingEvent[],
): readonly PendingEvent[] {
  return events.map((each) => ({ ...each, payload: decrypt(place, eventPart(each), each.payload) }))
}

/** The events of one run, as one release reads them. Each is parsed once. */
export class EventReader {
  readonly #workflow: Workflow
  readonly #payloads = new WeakMap<PendingEvent, Promise<unknown>>()

  constructor(workflow: Workflow) {
    this.#workflow = workflow
  }

  /**
   * @throws HF_WORKFLOW_INVALID if an event cannot be read (unreadable-event-stops-the-run), or an open wait cannot
   * match it (throwing-match-stops-the-run).
   */
  async check(
    events: readonly PendingEvent[],
    open: readonly Request[],
    journal: Journal,
  ): Promise<void> {
    for (const event of events) await this.#payloadOf(event)
    for (const request of open) {
      const task = journal.get(request.name)?.step
      if (request.kind !== 'wait' || task?.state === 'succeeded') continue
      await this.find(request, events, task?.state === 'sleeping' ? task.dueAtMs : Infinity)
    }
  }

  /**
   * Returns the first event that ends a wait, and has arrived by `untilMs`.
   * @throws HF_WORKFLOW_INVALID (throwing-match-stops-the-run)
   */
  async find(
    { name, types, match }: TimerRequest,
    events: readonly PendingEvent[],
    untilMs: number,
  ): Promise<PendingEvent | undefined> {
    for (const event of events) {
      const { type, receivedAtMs } = event
      if (!types.includes(type) || receivedAtMs > untilMs) continue
      const payload = await this.#payloadOf(event)
      try {
        // The function was declared for these types.
        const isMatch: unknown = match === undefined || match({ type, payload } as never)
        if (isMatch instanceof Promise) {
          isMatch.catch(() => {})
          throw new TypeError('`match` must not be async')
        }
        if (isMatch) return event
      } catch (cause) {
        throw invalidValue(
          `Step '${name}': its \`match\` threw for an event '${type}'. ` +
            `Fix it and deploy, or cancel the run. ${describeError(cause)}`,
          { cause },
        )
      }
    }
    return undefined
  }

  /** True if a wait would accept an event that another one has taken. Its `match` may throw for such an event. */
  async accepts(request: TimerRequest, event: StoredEvent): Promise<boolean> {
    const pending = { ...event, number: 0, receivedAtMs: 0 }
    return this.find(request, [pending], Infinity).then(Boolean, () => false)
  }

  #payloadOf(event: PendingEvent): Promise<unknown> {
    return this.#payloads.getOrInsertComputed(event, () => this.#parse(event))
  }

  async #parse(event: PendingEvent): Promise<unknown> {
    if (!Object.hasOwn(this.#workflow.events, event.type))
      throw invalidValue(
        `The run holds an event '${event.type}', which is not in \`events\`. Keep that type, and wait for it too`,
      )
    try {
      return await parseAccepted(eventValue(this.#workflow, event))
    } catch (cause) {
      throw invalidValue(
        `The run holds an event that cannot be read: ${describeProblem(cause)}. ` +
          'Let the schema accept it, for example with a default, or cancel the run',
        { cause },
      )
    }
  }
}

/** The part of an event that a report names. */
export type LeftOverEvent = Pick<StoredEvent, 'type'>

/** Returns the statement that reads the events of the run whose row has this ID. */
export function selectLeftOver(
  id: string,
  onRows: (events: readonly LeftOverEvent[]) => void,
): FinalStatement {
  return { text: 'select type from hf.workflow_event where run = $1::uuid', params: [id], onRows }
}

/** Describes the events of a run that has ended (leftover-events-stay-stored). */
export function describeLeftOver(events: readonly LeftOverEvent[]): string {
  const counts = [...Map.groupBy(events, ({ type }) => type)].map(
    ([type, all]) => `${all.length} '${type}'`,
  )
  return (
    `The run has ended with events that no wait has taken: ${toStoredText(counts.toSorted().join(', '))}. ` +
    '`holdfast workflows show` prints them'
  )
}
