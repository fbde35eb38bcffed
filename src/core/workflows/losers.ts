/**
 * Decides what becomes of the steps that a function has left behind, which `open-steps.ts` finds. It does no I/O.
 *
 * A loser is an open step that was passed to a `Promise.race`, `any` or `all` which has settled without it.
 *
 * Invariants:
 *   losers-take-no-new-effects: Until the function awaits it again, a loser takes no event and starts no pivot. The
 *     loser of a race does not receive a result that could be undone or that follows a payment, so its fate does not
 *     depend on its speed.
 *   losers-are-compensated-last: When the function has ended, losers are stopped and compensated. All other steps are
 *     finished.
 *   helpers-finish-after-their-pivot: A helper is not cut off from the steps that follow its pivot. In a failed
 *     `Promise.all`, it does not lose at all once it has an effect that could be undone, because the function may not
 *     know of that effect.
 *   paid-loser-blocks-new-pivots: No pivot starts after the loser of a race has paid, because it is probably the
 *     fallback for that payment.
 */
import type { Journal } from './journal.ts'
import { findLostSteps, findSleepsBeforeSteps, findUnhandledSteps } from './open-steps.ts'
import type { Replay, ReplaySource } from './replay.ts'
import { isTimer, type Request } from './requests.ts'
import { type Entry, mayHaveEffect } from './states.ts'
import { workflowValues } from './values.ts'

/** An open step without which a combinator has settled. */
export interface Loser {
  readonly name: string
  readonly isRace: boolean
  /** This step or an earlier one of its helper, if that has passed a pivot. */
  readonly paid: string | undefined
  /** True if it goes on although its `Promise.all` has failed (helpers-finish-after-their-pivot). */
  readonly goesOn: boolean
}

const { invalidValue } = workflowValues

function hasPaid({ isPivot, step, children }: Entry): boolean {
  return isPivot ? step.state === 'succeeded' : children?.pivot === 'passed'
}

function mayBeUndone(entry: Entry): boolean {
  return (
    entry.step.state === 'succeeded' && entry.compensation !== undefined && mayHaveEffect(entry)
  )
}

/** Returns the mistake of a function that goes on without a payment of which it does not know. */
export function paidLoserError(step: string): Error {
  return invalidValue(
    `Step '${step}' has lost a race, but has passed a pivot of which the function may not know. Await it after ` +
      'the race. To limit the time of a payment, make it a child workflow with a `deadline`',
  )
}

/** The losers of a function at one point of its journal. */
export class Losers {
  readonly #source: ReplaySource
  readonly #journal: Journal
  readonly #replay: Replay

  constructor(source: ReplaySource, journal: Journal, replay: Replay) {
    this.#source = source
    this.#journal = journal
    this.#replay = replay
  }

  /** Returns the losers among some open steps, as long as the function goes on. */
  async among(steps: readonly { readonly name: string }[]): Promise<readonly Loser[]> {
    const { open, ending } = this.#replay
    if (ending !== undefined || open.length === 1) return []
    const losers = (await this.#find(steps)).filter(({ goesOn }) => !goesOn)
    // The function must be waiting for one of its steps.
    return losers.length < open.length ? losers : []
  }

  /** Returns the first of some ended steps whose outcome the function may receive (losers-take-no-new-effects). */
  async findDeliverable(ended: readonly Entry[]): Promise<Entry | undefined> {
    if (this.isRetracing) return ended[0]
    const isCommitted = this.#journal.phase.state === 'committed'
    for (const entry of ended) {
      const [loser] = isCommitted || mayBeUndone(entry) ? await this.among([entry]) : []
      if (!loser?.isRace || (loser.paid === undefined && !mayBeUndone(entry))) return entry
    }
    return ended.length === this.#replay.open.length ? ended[0] : undefined
  }

  /**
   * True until a repaired function has asked again for the steps whose effects stand. A helper may have lost only
   * because its earlier steps had to run again, and it cannot reach such a step without their results.
   */
  get isRetracing(): boolean {
    return this.#journal.active.some(
      ({ name, delivery }) =>
        delivery.state === 'detached' && delivery.isExpected && !this.#replay.requests.has(name),
    )
  }

  /**
   * Returns the open steps that a function which has ended still needs (losers-are-compensated-last,
   * helpers-finish-after-their-pivot).
   *
   * @throws HF_WORKFLOW_INVALID if it is not clear what the function has meant.
   */
  async findNeeded(): Promise<ReadonlySet<string>> {
    const { open, failedSteps } = this.#replay
    const sleeps = open.flatMap(({ kind, name }) => (kind === 'sleep' ? name : []))
    const beforeSteps = await findSleepsBeforeSteps(this.#source, this.#journal, sleeps)
    const candidates = open.filter(
      ({ kind, name }) => kind !== 'sleep' || beforeSteps.includes(name),
    )
    const losers = await this.#find(candidates)
    const isNeeded = (request: Request): boolean => {
      const { name, kind, isPivot } = request
      const loser = losers.find((each) => each.name === name)
      if (loser?.isRace && loser.paid === name) throw paidLoserError(name)
      if (loser !== undefined)
        return loser.goesOn || (loser.paid !== undefined && !isPivot && !isTimer(request))
      // An error can make a function skip an `await`. Otherwise the helper may be meant to end with the run, or not.
      if (kind === 'sleep' && failedSteps.length === 0)
        throw invalidValue(
          `The function has ended, but a helper that it has not awaited sleeps in step '${name}'. ` +
            'Await the helper. If it should stop when the other work is done, pass both to `Promise.race`',
        )
      return kind !== 'wait'
    }
    return new Set(candidates.filter(isNeeded).map(({ name }) => name))
  }

  /**
   * Throws if the function has ended without awaiting a sleep or a step that has failed. A function that has caught an
   * error is excused, because that error may have made it skip the `await`.
   */
  async assertAwaited(): Promise<void> {
    const replay = this.#replay
    const unhandled = replay.hasConcurrentFailure
      ? await findUnhandledSteps(this.#source, this.#journal)
      : []
    if (replay.failedSteps.some((name) => !unhandled.includes(name))) return
    const [failed] = unhandled
    if (failed !== undefined)
      throw invalidValue(
        `Step '${failed}' has failed, but it is not awaited. Await it, or add \`.catch\` if it may fail`,
      )
    for (const { name, kind } of replay.requests.values())
      if (kind === 'sleep' && !replay.isAwaited(name))
        throw invalidValue(`Step '${name}' is not awaited, so the function has not slept. Await it`)
  }

  async #find(steps: readonly { readonly name: string }[]): Promise<readonly Loser[]> {
    const entriesOf = (names: readonly string[]): Entry[] =>
      names.flatMap((name) => this.#journal.get(name) ?? [])
    const lost = await findLostSteps(
      this.#source,
      this.#journal,
      this.#replay,
      steps.map(({ name }) => name),
    )
    return [...lost].map(([name, { isRace, earlier }]) => {
      const paid = entriesOf([name, ...earlier]).find(hasPaid)?.name
      return {
        name,
        isRace,
        paid,
        goesOn: !isRace && (paid !== undefined || entriesOf(earlier).some(mayBeUndone)),
      }
    })
  }
}
