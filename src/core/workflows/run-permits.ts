/**
 * The permits with which one attempt of a run starts the steps that have a quota. `core/queue/quotas.ts` has the
 * protocol and its invariants.
 *
 * A plan says which permits it lacks. The run asks for them and plans again, and that plan uses them or loses them.
 */

import type { Quota } from '../model/work-queue.ts'
import type { Permits, Slot } from '../queue/kind.ts'
import type { Action } from './outcomes.ts'
import { type Next, type Plan, quotaOf } from './plan.ts'

/** A run that needs several quotas asks the others again after this share of its wait so far, but at least `msMin`. */
const RECHECK = { ratio: 0.5, msMin: 1_000 }

/** Allows one attempt of a step to start. */
export interface StepPermit {
  /** The monotonic time before which its function has to be called. */
  readonly untilMs: number
  /** Call it as soon as the function has been called, or will not be. Only the first call counts. */
  readonly settle: (isUsed: boolean) => void
}

const NO_PERMITS: ReadonlyMap<Action, StepPermit> = new Map()

/** Call `assign` after each plan that was accepted, and when the attempt ends. */
export class RunPermits {
  /** By the name of the quota. */
  readonly held: Map<string, Permits> = new Map()
  /** For each quota that was used up, when it may have room again, by the database's clock. */
  readonly #refusedUntilMs = new Map<string, number>()
  readonly #take: Slot['takePermits']
  #firstSettled: Promise<void> | undefined

  constructor(claimed: Permits | undefined, take: Slot['takePermits']) {
    if (claimed !== undefined) this.held.set(claimed.quota.quota, claimed)
    this.#take = take
  }

  /** Gives up all permits. Returns those for the steps that are about to start, which must settle them. */
  assign(actions: readonly Action[]): ReadonlyMap<Action, StepPermit> {
    if (this.held.size === 0) return NO_PERMITS
    const assigned = new Map<Action, StepPermit>()
    for (const { quota, untilMs, settle } of this.held.values()) {
      const uses = actions
        .filter((action) => quotaOf(action)?.quota === quota.quota)
        .map((action) => {
          const { promise, resolve } = Promise.withResolvers<boolean>()
          assigned.set(action, { untilMs, settle: resolve })
          return promise
        })
      const settled = Promise.all(uses).then((all) => settle(all.filter(Boolean).length))
      this.#firstSettled ??= settled
    }
    this.held.clear()
    return assigned
  }

  /** Calls `run` when the permit of the claim is settled, if there was one. */
  afterFirstSettled(run: () => void): void {
    if (this.#firstSettled === undefined) run()
    else void this.#firstSettled.then(run)
  }

  /** Asks for the permits that a plan lacks, except those just refused. Returns false if there were none to ask for. */
  async request(
    wanted: readonly Quota[],
    nowMs: () => number,
    canWaitInLine: boolean,
  ): Promise<boolean> {
    const askedMs = nowMs()
    const due = wanted.filter((each) => this.#untilMs(each) <= askedMs)
    for (const [name, same] of Map.groupBy(due, ({ quota }) => quota)) {
      // A group is never empty.
      const response = await this.#take(same[0] as Quota, { wanted: same.length, canWaitInLine })
      if ('waitMs' in response) this.#refusedUntilMs.set(name, nowMs() + response.waitMs)
      else {
        this.#refusedUntilMs.delete(name)
        this.held.set(name, response)
      }
    }
    return due.length > 0
  }

  /** Returns what becomes of a run whose plan lacks permits. `sinceMs` is its place if it has to wait in a line. */
  decideNext({ next, wanted }: Plan, sinceMs: number, nowMs: number): Next {
    const sorted = wanted.toSorted((one, other) => this.#untilMs(one) - this.#untilMs(other))
    const [first] = sorted
    if (first === undefined || (next.kind !== 'suspend' && next.kind !== 'continue')) return next
    const untilMs = this.#untilMs(first)
    if (next.kind === 'continue' || untilMs === 0)
      return { kind: 'continue', wakeAtMs: Math.min(next.wakeAtMs, untilMs) }
    // A run is in only one line, whose backlog must not keep it from another quota that has room.
    const other = sorted.find(({ quota }) => quota !== first.quota)
    const recheckMs = Math.max(RECHECK.msMin, Math.ceil(RECHECK.ratio * (nowMs - sinceMs)))
    const recheckAtMs = other ? Math.max(this.#untilMs(other), nowMs + recheckMs) : Infinity
    return { kind: 'queue', quota: first, sinceMs, wakeAtMs: Math.min(next.wakeAtMs, recheckAtMs) }
  }

  /** Returns 0 for a quota that has not refused the run. */
  #untilMs({ quota }: Quota): number {
    return this.#refusedUntilMs.get(quota) ?? 0
  }
}
