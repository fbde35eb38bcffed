/**
 * Handles the calls of one run of a job or a prepare phase that an operator's override rejects.
 *
 * Such a run usually fails, and starts again later. This module covers the cases in which that would
 * repeat an effect, or never finish.
 *
 * Invariants:
 *   H1. In background work, a call that overlaps others of its run is sent again after one of them has
 *       passed, so the run can finish under any concurrency.
 *   H2. A run that has sent a command without an idempotency key, or has made more calls than a rate
 *       lends it, waits for the override if it can.
 *   H3. If a run fails after such a command, its error says that it must not start again by itself.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import { isOverridden, OVERRIDE_BORROW_MAX } from '../../policy/index.ts'
import type { CallResult, EdgeRuntime } from './types.ts'

interface Options {
  /** False for a request, whose calls must stay within the attempts that the map shows. */
  readonly isBackground: boolean
  /** Waits a moment, and resolves with false if the run has to stop. Work with a deadline cannot wait. */
  readonly wait?: () => Promise<boolean>
}

/** The calls of one run. */
export class HeldCalls {
  readonly #options: Options
  readonly #inFlight = new Set<Promise<CallResult>>()
  /** The first command without an idempotency key that may have taken effect. */
  #unkeyed: string | undefined
  #passed = 0

  constructor(options: Options) {
    this.#options = options
  }

  /** Makes one call. Each invocation of `send` must use the same idempotency key. */
  async call(runtime: EdgeRuntime, send: () => Promise<CallResult>): Promise<CallResult> {
    for (;;) {
      const result = await this.#track(runtime, send())
      if (!isHeld(result) || (result.kind === 'unknown' && !runtime.isIdempotent)) return result
      const others = await Promise.all(this.#inFlight)
      if (this.#options.isBackground && !others.every(isHeld)) continue
      const mustWait = this.#unkeyed !== undefined || this.#passed >= OVERRIDE_BORROW_MAX
      if (!mustWait || (await this.#options.wait?.()) !== true) return result
    }
  }

  /** Returns the error with which the run has to end, given what it has thrown (H3). */
  toRunError(thrown: unknown): unknown {
    if (this.#unkeyed === undefined || !isOverridden(thrown)) return thrown
    return new HoldfastError('HF_OVERRIDE_UNSAFE_RETRY', {
      detail: `it has already called ${this.#unkeyed}, which has no idempotency key`,
      cause: thrown,
      retryHint: 'never',
    })
  }

  async #track(runtime: EdgeRuntime, sending: Promise<CallResult>): Promise<CallResult> {
    this.#inFlight.add(sending)
    try {
      const result = await sending
      if (!isHeld(result)) this.#passed += 1
      if (!runtime.isIdempotent && (result.kind === 'ok' || result.kind === 'unknown'))
        this.#unkeyed ??= runtime.name
      return result
    } finally {
      this.#inFlight.delete(sending)
    }
  }
}

function isHeld(result: CallResult): boolean {
  return 'error' in result && isOverridden(result.error)
}
