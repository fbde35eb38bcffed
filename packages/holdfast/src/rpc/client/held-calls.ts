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
 *   H4. After an override has ended a run, its remaining branches make no calls.
 *   H5. A waiting call also outlasts an outage of its callee, which is often restarted while it is paused.
 *       If the outage is too long, the call has failed because of the override.
 */
import { findHoldfastError, HoldfastError } from '../../base/errors/index.ts'
import { isOverridden, OVERRIDE_BORROW_MAX } from '../../policy/index.ts'
import { type CallFailure, type CallResult, type EdgeRuntime, failureFromError } from './types.ts'
import { isDependencyUnavailable } from './turned-away.ts'

/** The most times in a row that a waiting call finds its callee unavailable (H5). That is at least 5 minutes. */
const OUTAGE_SENDS_MAX = 300

interface Options {
  /** False for a request, whose calls must stay within the attempts that the map shows. */
  readonly isBackground: boolean
  /** Waits a moment, and resolves with false if the run has to stop. Work with a deadline cannot wait. */
  readonly wait?: () => Promise<boolean>
}

/** The calls of one run. */
export class HeldCalls {
  readonly #options: Options
  readonly #inFlight = new Map<Promise<CallResult>, EdgeRuntime>()
  /** The first command without an idempotency key that may have taken effect. */
  #unkeyed: EdgeRuntime | undefined
  #passed = 0
  #endedWith: HoldfastError | undefined

  constructor(options: Options) {
    this.#options = options
  }

  /** Makes one call. Each invocation of `send` must use the same idempotency key. */
  async call(runtime: EdgeRuntime, send: () => Promise<CallResult>): Promise<CallResult> {
    let hasWaited = false
    let outageSends = 0
    for (let previous: CallFailure | undefined; ;) {
      if (this.#endedWith !== undefined) throw this.#endedWith
      const latest = await this.#track(runtime, send())
      const isOutage = hasWaited && isUnavailable(latest)
      outageSends = isOutage ? outageSends + 1 : 0
      const result = combine(runtime, previous, latest, isOutage)
      if (!isHeld(result) || result.class === 'cancelled' || outageSends >= OUTAGE_SENDS_MAX)
        return result
      if (result.kind === 'unknown' && !runtime.isIdempotent) return result
      previous = result
      const others = await Promise.all(this.#inFlight.keys())
      if (this.#options.isBackground && !isOutage && !others.every(isHeld)) continue
      const mustWait = this.#unkeyed !== undefined || this.#passed >= OVERRIDE_BORROW_MAX
      if (!mustWait || (await this.#options.wait?.()) !== true) return result
      hasWaited = true
    }
  }

  /** Ends the run with what it has thrown, and returns the error to report instead (H3, H4). */
  end(thrown: unknown): unknown {
    const rejection = findRejection(thrown)
    if (rejection === undefined) return thrown
    this.#endedWith = rejection
    const unkeyed = this.#unkeyed ?? [...this.#inFlight.values()].find((each) => !each.isIdempotent)
    if (unkeyed === undefined) return rejection
    return new HoldfastError('HF_OVERRIDE_UNSAFE_RETRY', {
      detail: `it has already called ${unkeyed.name}, which has no idempotency key`,
      cause: thrown,
      retryHint: 'never',
    })
  }

  async #track(runtime: EdgeRuntime, sending: Promise<CallResult>): Promise<CallResult> {
    this.#inFlight.set(sending, runtime)
    try {
      const result = await sending
      if (!isHeld(result)) this.#passed += 1
      if (!runtime.isIdempotent && (result.kind === 'ok' || result.kind === 'unknown'))
        this.#unkeyed ??= runtime
      return result
    } finally {
      this.#inFlight.delete(sending)
    }
  }
}

/**
 * Returns the result of a call that was sent again. It keeps an unknown effect (C3 in `client-pipeline.ts`),
 * and a call that is canceled or meets an outage meanwhile has still failed because of the override.
 */
function combine(
  runtime: EdgeRuntime,
  previous: CallFailure | undefined,
  result: CallResult,
  isOutage: boolean,
): CallResult {
  if (previous === undefined || !('error' in result)) return result
  const { error } = isOutage || result.class === 'cancelled' ? previous : result
  return failureFromError(runtime, { attempt: result.attempts }, error, {
    effect: previous.kind === 'unknown' ? 'unknown' : result.error.effect,
    class: result.class,
  })
}

/** Finds an override's error, also if the application or `Promise.any` has wrapped it. */
function findRejection(thrown: unknown): HoldfastError | undefined {
  const branches: unknown[] = thrown instanceof AggregateError ? thrown.errors : []
  const errors = [thrown, ...branches].map((each) => findHoldfastError(each))
  return (
    errors.find((each) => each?.code === 'HF_OVERRIDE_UNSAFE_RETRY') ?? errors.find(isOverridden)
  )
}

function isUnavailable(result: CallResult): boolean {
  return 'error' in result && !isOverridden(result.error) && isDependencyUnavailable(result.error)
}

function isHeld(result: CallResult): result is CallFailure {
  return 'error' in result && isOverridden(result.error)
}
