/**
 * Runs the function of a job or a step once, with a timeout and a signal.
 *
 * JavaScript cannot stop a function, so an interruption aborts its signal and then waits for a grace period.
 *
 * Invariants:
 *   interrupted-function-is-not-called: A function is not called once it has been interrupted.
 *   run-settles-with-its-function: `run` settles only when the function has, so that the next attempt does not overlap
 *     it. Only a handover or a lost lease abandons the function, and `abandoned-functions.ts` then keeps its place.
 *   overdue-functions-are-reported: Any other function that outlasts its grace period is overdue. It is reported until
 *     it returns, and can start no further transaction.
 *   result-after-abort-is-discarded: A function that can see its signal, and returns after an abort, may have stopped
 *     early. Its result is therefore discarded. A function that never looks at its signal has finished its work when it
 *     returns.
 */
import { AsyncResource } from 'node:async_hooks'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { TimedSignal } from '../base/world/wait.ts'
import { createLogger } from '../telemetry/logger.ts'
import { currentContext, type OperationContext, runInContext } from '../telemetry/context.ts'
import { inRootContext } from '../runtime/attempt-scope.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { STILL_RUNNING } from './transitions.ts'

/** The time that an attempt has to save its work once it is being handed over to another worker. */
export const HANDOVER_MS = 2_000

/** Why a function has to stop. */
export type Interruption =
  | 'timeout'
  | 'handover'
  | 'unconfirmed'
  | 'lost'
  | 'canceled'
  | 'compensating'

interface InterruptionRule {
  readonly detail: string
  /**
   * How long the function has to return (run-settles-with-its-function). Without it, the function has until its
   * timeout.
   */
  readonly graceMs?: number
  /** True if the attempt cannot wait for the function beyond that. */
  readonly abandons?: boolean
  /** What happens to a value that the function still returns (result-after-abort-is-discarded). */
  readonly result: 'kept' | 'kept-unless-observed' | 'discarded'
}

/** The grace period after which a function is overdue. */
export const GRACE_MS = 30_000

/** A function that obeys its signal returns within this time after its timeout. Any other is then logged. */
const LATE_MS = 1_000

/**
 * An overdue function is reported this often. Each report is a setback of its item, and the first one is dated
 * `GRACE_MS` back, to the interruption. The second one therefore makes the item stuck (`STUCK_AFTER_SQL`), even if the
 * first write was slow or the timer is early by the database's clock.
 */
const REPORT_MS = 600_000

const RULES: Readonly<Record<Interruption, InterruptionRule>> = {
  timeout: {
    detail: 'did not finish within its `timeout`',
    graceMs: GRACE_MS,
    result: 'kept-unless-observed',
  },
  handover: {
    detail: 'is being handed over to another worker',
    graceMs: HANDOVER_MS,
    abandons: true,
    result: 'kept-unless-observed',
  },
  unconfirmed: {
    detail: 'could not renew its lease, because the database was unavailable',
    graceMs: GRACE_MS,
    result: 'kept-unless-observed',
  },
  lost: {
    detail: 'has lost its lease or its database, or was canceled',
    graceMs: GRACE_MS,
    abandons: true,
    result: 'discarded',
  },
  canceled: { detail: 'was canceled', graceMs: GRACE_MS, result: 'discarded' },
  // The compensation must not overlap the function, and receives its result.
  compensating: {
    detail: 'has lost a race, or belongs to a run that is being compensated',
    result: 'kept',
  },
}

/** The error of an interrupted function, which is also the reason of its signal. */
export class InterruptedError extends HoldfastError {
  readonly reason: Interruption

  /** `subject` names the work, as in `job 'welcome'`. */
  constructor(subject: string, reason: Interruption, suffix = '', cause?: unknown) {
    const code = reason === 'timeout' ? 'HF_ATTEMPT_TIMEOUT' : 'HF_JOB_INTERRUPTED'
    super(code, { detail: `${subject} ${RULES[reason].detail}${suffix}`, cause })
    this.reason = reason
  }
}

/** Records whether a function could notice the abort, through `signal` or through a call. */
class ObservedSignal extends TimedSignal {
  isObserved = false

  override get signal(): AbortSignal {
    this.isObserved = true
    return super.signal
  }

  override get aborted(): boolean {
    this.isObserved ||= this.isTimedOut
    return super.aborted
  }

  override addEventListener(...listener: Parameters<TimedSignal['addEventListener']>): void {
    this.isObserved = true
    super.addEventListener(...listener)
  }
}

const NO_INTERRUPTIONS: ReadonlySet<Interruption> = new Set()

/** An `overdue` or `abandoned` function has outlasted its grace period. */
export type RunnerState = 'new' | 'running' | 'overdue' | 'returned' | 'abandoned'

/** Receives what happens to a function. */
export interface RunnerListener {
  onCalled(): void
  onReturned(): void
  /** See overdue-functions-are-reported. */
  onOverdue(error: HoldfastError): void
}

/** The runner of one call of a function. */
export class FunctionRunner {
  readonly #context: Runtime
  readonly #subject: string
  readonly #id: string
  readonly #listener: RunnerListener
  readonly #abort = new ObservedSignal(this, undefined)
  /** In the order in which they have occurred. The first one decides how the attempt ends. */
  #interruptions = NO_INTERRUPTIONS
  readonly #cancelTimers: (() => void)[] = []
  #stopWaiting: ((error: Error) => void) | undefined
  #state: RunnerState = 'new'
  #returned: Promise<unknown> | undefined
  #operation: OperationContext | undefined
  /** The async context in which `around` has put the function. Without that hook, it is not worth its allocation. */
  #scope: AsyncResource | undefined

  /** `subject` names the work in errors, as in `job 'welcome'`. `id` identifies the job or the run in the log. */
  constructor(context: Runtime, subject: string, id: string, listener: RunnerListener) {
    this.#listener = listener
    this.#context = context
    this.#id = id
    this.#subject = subject
  }

  /** The source of the function's `signal`. */
  get abort(): TimedSignal {
    return this.#abort
  }

  get state(): RunnerState {
    return this.#state
  }

  /** Resolves when the function has returned or thrown, even if it was abandoned. */
  get returned(): Promise<unknown> {
    return this.#returned ?? Promise.resolve()
  }

  get interruptions(): ReadonlySet<Interruption> {
    return this.#interruptions
  }

  /** Aborts the function's signal, and starts the grace period. It does nothing once `run` has settled. */
  interrupt(reason: Interruption): void {
    const isOver = this.#state === 'returned' || this.#state === 'abandoned'
    if (isOver || this.#interruptions.has(reason)) return
    // Work that cannot be stopped may as well finish. The fence then decides whether the lease is really lost.
    if (reason === 'unconfirmed' && this.#state !== 'new' && !this.#abort.isObserved) return
    this.#interruptions = new Set(this.#interruptions).add(reason)
    const { graceMs, abandons = false } = RULES[reason]
    if (graceMs !== undefined && this.#state !== 'new')
      this.#after(graceMs, () => (abandons ? this.#abandon() : this.#becomeOverdue()))
    if (!this.#abort.isTimedOut) this.inScope(() => this.#abort.onTime())
  }

  /** Calls `work` in the async context of the attempt, as for its `abort` listeners and the reports about it. */
  inScope(work: () => void): void {
    const operation = this.#operation
    if (this.#scope !== undefined) this.#scope.runInAsyncScope(work)
    else if (operation === undefined) work()
    else inRootContext(this.#context, () => runInContext(operation, work))
  }

  /**
   * Calls the function, and returns its result.
   *
   * @throws the error of the function, or an `InterruptedError`.
   */
  async run<T>(work: () => T | PromiseLike<T>, timeoutMs: number): Promise<T> {
    if (this.#interruptions.size > 0) throw this.createError()
    this.#state = 'running'
    this.#operation = currentContext()
    if (this.#context.attemptScope?.around !== undefined)
      this.#scope = new AsyncResource('holdfast.function')
    this.#after(timeoutMs, () => {
      this.#after(LATE_MS, () => this.inScope(() => this.#logLate(timeoutMs)))
      this.interrupt('timeout')
    })
    let cause: unknown
    this.#listener.onCalled()
    try {
      const result = await new Promise<T>((resolve, reject) => {
        this.#stopWaiting = reject
        this.#returned = Promise.resolve(work()).then(resolve, reject)
      })
      if (
        this.#interruptions.size === 0 ||
        [...this.#interruptions].every((reason) => this.#keepsResult(reason, result))
      )
        return result
    } catch (error) {
      // After an abort, a library throws an error of its own, which would look like a failure.
      if (this.#interruptions.size === 0) throw error
      if (!(error instanceof InterruptedError)) cause = error
    } finally {
      if (this.state !== 'abandoned') this.#state = 'returned'
      for (const cancel of this.#cancelTimers.splice(0)) cancel()
      this.#listener.onReturned()
    }
    throw this.createError(cause)
  }

  /** Returns the error that says why the function can do nothing more. */
  createError(cause?: unknown): HoldfastError {
    const [reason] = this.#interruptions
    if (reason === undefined)
      return new HoldfastError('HF_JOB_INTERRUPTED', {
        detail: `${this.#subject} has already returned`,
      })
    return new InterruptedError(this.#subject, reason, this.#describeRunning(), cause)
  }

  /** The reason of its signal. */
  reason(): HoldfastError {
    return this.createError()
  }

  /** Returns the error for something that the function may no longer do. It has then noticed the interruption. */
  refuse(): HoldfastError {
    this.#abort.isObserved = true
    return this.createError()
  }

  #describeRunning(): string {
    if (this.#state === 'abandoned') return `, but ${STILL_RUNNING}`
    if (this.#state !== 'overdue') return ''
    const name = this.#context.settings?.name
    const worker = name === undefined ? 'its worker' : `the worker ${name}`
    return `, but ${STILL_RUNNING}. Nothing takes its place until it returns, or you restart ${worker}`
  }

  #keepsResult(reason: Interruption, returned: unknown): boolean {
    // A timeout is a failure anyway, and the function may know that a retry is not safe. A deploy must fail no work.
    if (reason === 'timeout' && isHoldfastError(returned, 'HF_FAIL_REQUESTED')) return true
    const { result } = RULES[reason]
    return result === 'kept' || (result === 'kept-unless-observed' && !this.#abort.isObserved)
  }

  #logLate(timeoutMs: number): void {
    createLogger(this.#context).warn(
      `${this.#subject} is still running after its \`timeout\` of ${timeoutMs} ms. ` +
        'Pass `signal` to what it awaits, or raise the `timeout`',
      { id: this.#id, code: 'HF_ATTEMPT_TIMEOUT' },
    )
  }

  #becomeOverdue(): void {
    if (this.#state !== 'running') return
    this.#state = 'overdue'
    this.#reportOverdue()
  }

  #reportOverdue(): void {
    this.#after(REPORT_MS, () => this.#reportOverdue())
    this.inScope(() => this.#listener.onOverdue(this.createError()))
  }

  #abandon(): void {
    this.#state = 'abandoned'
    this.#stopWaiting?.(this.createError())
  }

  #after(ms: number, callback: () => void): void {
    this.#cancelTimers.push(this.#context.world.timers.after(ms, callback))
  }
}
