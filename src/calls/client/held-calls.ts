/**
 * Lets the parallel calls of one run of background work take turns under an operator's override.
 *
 * A run whose call is rejected starts again later. Under a concurrency below its number of parallel
 * calls, its own calls would cause that rejection every time.
 *
 * Requests do not use this, because their calls must stay within the attempts that the map shows.
 */
import { type ActiveOverride, isOverridden } from '../../core/runtime/active-overrides.ts'
import type { CallResult } from './types.ts'

/** The calls of one run. */
export class HeldCalls {
  readonly #inFlight = new Set<Promise<CallResult>>()
  readonly #onPaused: (pause: ActiveOverride) => void

  constructor(onPaused: (pause: ActiveOverride) => void = () => {}) {
    this.#onPaused = onPaused
  }

  /** Reports the pauses among the overrides of a call, if it has been rejected. */
  reportPauses(result: CallResult, overrides: readonly ActiveOverride[]): CallResult {
    if (!isHeld(result)) return result
    for (const each of overrides) if (each.stored.limits.pause) this.#onPaused(each)
    return result
  }

  /** Makes one call. If an override rejects it without effect, it is sent again each time another call has passed. */
  async call(send: () => Promise<CallResult>): Promise<CallResult> {
    for (;;) {
      const sending = send()
      this.#inFlight.add(sending)
      const result = await sending.finally(() => this.#inFlight.delete(sending))
      if (!isHeld(result) || result.kind === 'unknown') return result
      const others = await Promise.all(this.#inFlight)
      if (others.every(isHeld)) return result
    }
  }
}

function isHeld(result: CallResult): boolean {
  return 'error' in result && isOverridden(result.error)
}
