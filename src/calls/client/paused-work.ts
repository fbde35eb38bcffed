/**
 * Holds back the background work whose call an operator has paused, until that pause ends.
 *
 * Work whose call is rejected runs again from its start. During a pause, each of those runs would repeat the effects
 * that precede the call, only to be rejected again.
 *
 * Invariants:
 *   paused-work-does-not-start: After a pause has rejected its call, a job, a step or an event does not start again in
 *     this instance while that pause is in force. Other work of the same name is not held back.
 */
import {
  type ActiveOverride,
  type OperatorOverrides,
  overrideKey,
} from '../../core/runtime/active-overrides.ts'
import type { RepeatableWork } from '../../core/runtime/calls.ts'
import type { World } from '../../core/base/world/world.ts'

/** Further work runs again during the pause, as it does during an outage. */
const WORK_PER_PAUSE_MAX = 50_000

/** The work of one instance that has met a pause. */
export class PausedWork {
  readonly #overrides: OperatorOverrides | undefined
  readonly #clock: World['clock']
  /** The keys are from `overrideKey`, so a pause that is extended keeps its work. */
  readonly #workByPause = new Map<string, Set<string>>()

  constructor(overrides: OperatorOverrides | undefined, clock: World['clock']) {
    this.#overrides = overrides
    this.#clock = clock
  }

  /** Records that a pause has rejected a call of the work. */
  add(work: RepeatableWork, { stored }: ActiveOverride): void {
    const held = this.#workByPause.getOrInsert(overrideKey(stored), new Set())
    if (held.size < WORK_PER_PAUSE_MAX) held.add(nameOf(work))
  }

  /** @throws HF_OVERRIDE_ACTIVE (effect none) if the work must not start (paused-work-does-not-start). */
  assertMayStart(work: RepeatableWork): void {
    if (this.#workByPause.size === 0) return
    const inForce = this.#overrides?.list(this.#clock.monotonicMs()) ?? []
    for (const [key, held] of this.#workByPause) {
      const pause = inForce.find(({ stored }) => stored.limits.pause && overrideKey(stored) === key)
      if (pause === undefined) this.#workByPause.delete(key)
      else if (held.has(nameOf(work))) throw pause.toError()
    }
  }
}

function nameOf({ scope, id }: RepeatableWork): string {
  return `${scope}\0${id}`
}
