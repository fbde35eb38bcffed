/**
 * The calls of one comparison.
 *
 * Invariants:
 *   calls-end-before-comparison-timeout: They end shortly before the comparison's timeout. At the timeout the leader
 *     gives up its lease, and could no longer store that the comparison has failed.
 *   degraded-response-fails-comparison: A degraded response is a failure. The records of a fallback are not the
 *     owner's, and would be taken for drift.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { EdgeOperation } from '../../calls/model/edge.ts'
import type { Reconciliation } from './declarations/reconciliation.ts'
import { Refused } from '../../core/model/refused.ts'
import { durationMs } from '../../core/base/time/duration.ts'
import type { Timers } from '../../core/base/world/world.ts'
import { withDeadline } from '../../core/base/world/wait.ts'
import type { Call } from '../../calls/model/call.ts'

/** The part of the timeout that is kept for storing the result. */
const RESERVE = { ratio: 0.2, maxMs: 30_000 }

/** Makes the calls of one comparison. Disposing it cancels its timer. */
export class ComparisonCalls implements Disposable {
  readonly #call: Call
  readonly #timed: ReturnType<typeof withDeadline>

  constructor(call: Call, timers: Timers, { timeout }: Reconciliation) {
    const timeoutMs = durationMs(timeout)
    const limitMs = timeoutMs - Math.min(RESERVE.maxMs, RESERVE.ratio * timeoutMs)
    this.#call = call
    this.#timed = withDeadline(timers, limitMs, () => timeoutError(timeoutMs))
  }

  get isTimedOut(): boolean {
    return this.#timed.signal.aborted
  }

  /** Like `call.outcome`. It fails once the time is up. */
  readonly outcome: Call['outcome'] = (operation, input, options) =>
    this.#call.outcome(operation, input, { ...options, signal: this.#timed.signal })

  /** Returns one page of a side. @throws HF_DEADLINE_EXPIRED, and the errors of the call */
  async readPage(query: EdgeOperation, input: unknown): Promise<unknown> {
    const outcome = await this.outcome(query, input)
    this.#timed.signal.throwIfAborted()
    const name = `${query.target}.${query.operation.name}`
    if (outcome.kind === 'refused')
      throw new Refused(name, outcome.refusal.code, outcome.refusal.data)
    if (outcome.kind !== 'ok') throw outcome.error
    if (!outcome.degraded) return outcome.value
    throw new HoldfastError('HF_CALL_FAILED', {
      effect: 'none',
      detail: `'${name}' answered with a fallback or a stale response, so its records may be wrong`,
      fix: 'The comparison is repeated. If this persists, check the dependencies of that query.',
    })
  }

  [Symbol.dispose](): void {
    this.#timed.release()
  }
}

function timeoutError(timeoutMs: number): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXPIRED', {
    detail: `the comparison did not finish within its timeout of ${timeoutMs} ms`,
    fix: 'Raise `timeout`, index the key, or compare a shorter period.',
  })
}
