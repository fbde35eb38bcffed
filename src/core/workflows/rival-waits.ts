/**
 * Stops a run if two of its waits compete for one event. It does no I/O.
 *
 * `open-steps.ts` cannot find every wait that has lost. For example, a race that is written with `new Promise` looks
 * like a wait in the background. Such a wait would take the event of the wait that has replaced it.
 *
 * Invariants:
 *   one-wait-accepts-each-event: If two waits accept the same event, then one of them is known to have lost, or the
 *     function asks for the second only after the first has ended. Otherwise the run is parked, whether the event
 *     arrives before the second wait begins or afterward.
 */
import type { Journal } from './journal.ts'
import { findLostSteps } from './open-steps.ts'
import { takenEventOf } from './repeated-waits.ts'
import { Replay, type ReplaySource } from './replay.ts'
import type { Request, TimerRequest } from './requests.ts'
import type { Entry } from './states.ts'
import type { StoredEvent } from './send-event.ts'
import { workflowValues } from './values.ts'

/** Returns the mistake of a function with two waits for one event (one-wait-accepts-each-event). */
export function rivalWaitsError(one: string, other: string, { type }: StoredEvent): Error {
  return workflowValues.invalidValue(
    `Steps '${one}' and '${other}' both accept the same event '${type}', and neither follows the other. ` +
      'Give each a `match` that accepts only its own events. If one has lost a race, use `Promise.race` for that race',
  )
}

/** The waits of a function at one point of its journal. */
export class RivalWaits {
  readonly #source: ReplaySource
  readonly #journal: Journal
  readonly #replay: Replay

  constructor(source: ReplaySource, journal: Journal, replay: Replay) {
    this.#source = source
    this.#journal = journal
    this.#replay = replay
  }

  /**
   * Checks that no rival has taken the event of a wait that is about to begin.
   * @throws HF_WORKFLOW_INVALID (one-wait-accepts-each-event)
   */
  async assertNoneWasFirst(request: TimerRequest): Promise<void> {
    if (this.#replay.taken.areAllCausesOf(request.name)) return
    const causes = this.#causesOf(request.name)
    for (const entry of this.#journal.delivered) {
      const event = causes.has(entry.name) ? undefined : takenEventOf(entry)
      if (event === undefined || !(await this.#accepts(request, event))) continue
      if (await this.#wasChecked(entry, event, causes)) continue
      if (await this.#isRival(entry, request))
        throw rivalWaitsError(entry.name, request.name, event)
    }
  }

  /** Returns steps that certainly precede a step. It leaves out all but the last input of a `Promise.all`. */
  #causesOf(name: string): ReadonlySet<string> {
    const { causes } = this.#replay
    const found = new Set<string>()
    for (let each = causes.get(name); each !== undefined; each = causes.get(each)) found.add(each)
    return found
  }

  /** True if one of the causes has passed this check for the same event. That saves a loop most of its replays. */
  async #wasChecked(
    taker: Entry,
    event: StoredEvent,
    causes: ReadonlySet<string>,
  ): Promise<boolean> {
    for (const name of causes) {
      const isLater = (this.#journal.get(name)?.position ?? -1) > taker.position
      if (isLater && (await this.#accepts(this.#replay.requests.get(name), event))) return true
    }
    return false
  }

  async #accepts(request: Request | undefined, event: StoredEvent): Promise<boolean> {
    return request?.kind === 'wait' && this.#replay.events.accepts(request, event)
  }

  /** True if the function would also ask for a step while an earlier wait is open, and not known to have lost. */
  async #isRival(wait: Entry, { name }: TimerRequest): Promise<boolean> {
    const source = { ...this.#source, progress: undefined }
    const without = this.#journal.copy()
    const { delivered } = without
    const later = delivered.slice(delivered.indexOf(wait) + 1)
    for (const entry of [wait, ...later]) without.set(entry, { delivery: { state: 'detached' } })
    const replay = await Replay.of(source, without)
    // The steps that follow from the wait are never asked for, so they receive nothing.
    for (const entry of later)
      if (replay.requests.has(entry.name)) await replay.deliver(without.deliver(entry), without)
    if (!replay.requests.has(name)) return false
    // A wait that has won a `Promise.race` loses it in this replay.
    return (await findLostSteps(source, without, replay, [wait.name])).size === 0
  }
}
