/**
 * Lets the parallel calls of one run of background work take turns under an operator's override.
 *
 * A run whose call is rejected starts again later. Under a concurrency below its number of parallel
 * calls, its own calls would cause that rejection every time.
 *
 * Requests do not use this, because their calls must stay within the attempts that the map shows.
 */
import { isOverridden } from '../../core/runtime/active-overrides.ts'
import type { CallResult } from './types.ts'

/** The calls of one run. */
export class HeldCalls {
  readonly #inFlight = new Set<Promise<CallResult>>()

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
