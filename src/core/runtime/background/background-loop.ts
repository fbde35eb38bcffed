/**
 * The loop on which background work runs. It owns stopping, wakeups, sleeping while the service is
 * idle, backoff after a failure, and the error report. A worker supplies only its step.
 *
 * Invariants:
 *   loop-steps-never-overlap: Steps never overlap, and none begins after `stop`.
 *   wakeup-is-never-lost: A wakeup is never lost. One that arrives during a step ends the wait that follows it.
 *   no-error-ends-the-loop: No error ends the loop. A failed step is followed by a backoff that wakeups do not shorten,
 *     so traffic cannot make a failing worker spin.
 */
import { exponentialBackoffMs } from '../../base/async/exponential-backoff.ts'
import { pause } from '../../base/async/pause.ts'
import { Wakeup } from '../../base/async/wakeup.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import { findDatabaseError } from '../../db/sqlstate.ts'
import { reportError } from '../../telemetry/report-error.ts'
import type { Runtime } from '../runtime.ts'
import type { BackgroundWorker } from './background-worker.ts'
import { type Chore, type DueAt, IdleBackoff } from './idle-backoff.ts'

/**
 * What follows a step. A number is the longest wait in ms, which a wakeup ends early. `'failed'` is a
 * failure that the step has reported itself, and `'done'` ends the loop.
 */
export type StepResult = number | 'failed' | 'done'

/** Describes one loop. */
export interface LoopOptions {
  /** The operation in error reports, such as `scheduler`. */
  readonly name: string
  /** `hasSlept` is true after an idle sleep, during which anything may have changed. */
  readonly step: (previous: { readonly hasSlept: boolean }) => Promise<StepResult>
  /** Lets the loop sleep instead of polling while it is idle (`idle-backoff.ts`). @defaultValue it polls */
  readonly idle?: { readonly dueAt: DueAt; readonly chore?: Chore }
  /** The time from `stop` until `signal` aborts. @defaultValue 0 */
  readonly graceMs?: number
  /**
   * The time from `stop` until it resolves even if work is still running. Set it if the work includes
   * the application's code, which may ignore `signal`. @defaultValue `stop` waits for the work
   */
  readonly abandonMs?: number
}

const BACKOFF_MS = { first: 250, max: 2_000 }

/** Repeats a step until it is stopped. */
export class BackgroundLoop implements BackgroundWorker {
  readonly #context: Runtime
  readonly #options: LoopOptions
  readonly #idle: IdleBackoff
  readonly #wakeup = new Wakeup()
  readonly #stopping = new AbortController()
  readonly #graceEnded = new AbortController()
  readonly #tasks = new Set<Promise<unknown>>()
  #running: Promise<void> | undefined

  constructor(context: Runtime, options: LoopOptions) {
    this.#context = context
    this.#options = options
    this.#idle = new IdleBackoff(context)
  }

  /** True once `stop` has been called. Long steps check it between statements. */
  get isStopping(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Aborts when the work in flight has had its time to finish after `stop`. */
  get signal(): AbortSignal {
    return this.#graceEnded.signal
  }

  /** Runs the first step after `delayMs`. Call it only once. */
  start(delayMs = 0): void {
    this.#idle.markBusy()
    this.#running = this.#run(delayMs)
  }

  async stop(
    { graceMs = 0, abandonMs }: Pick<LoopOptions, 'graceMs' | 'abandonMs'> = this.#options,
  ): Promise<void> {
    const { timers } = this.#context.world
    this.#stopping.abort()
    this.#wakeup.signal()
    if (this.#running === undefined) return
    const { promise: abandoned, resolve } = Promise.withResolvers<void>()
    const cancelAbort = timers.after(graceMs, () => this.#graceEnded.abort())
    const cancelAbandon = abandonMs === undefined ? undefined : timers.after(abandonMs, resolve)
    await Promise.race([abandoned, this.#finish()])
    cancelAbort()
    cancelAbandon?.()
  }

  /** Runs the next step without waiting. */
  wake(): void {
    this.markBusy()
    this.#wakeup.signal()
  }

  /** Keeps the loop polling for a while, because more work is likely. */
  markBusy(): void {
    this.#idle.markBusy()
  }

  /** Waits without regard to wakeups. It ends early only when the loop is stopping. */
  async pause(ms: number): Promise<void> {
    await pause(this.#context.world, ms, this.#stopping.signal)
  }

  /**
   * Lets a task run beside the steps. Its failure is reported, and `stop` waits for it. Its end wakes the loop, unless
   * it resolves to `'idle'`, because it has only looked for work and found none.
   */
  spawn(task: Promise<unknown>): void {
    const onEnded = (result: unknown): void => {
      this.#tasks.delete(tracked)
      if (result !== 'idle') this.wake()
    }
    const tracked = task.catch((error: unknown) => this.report(error)).then(onEnded)
    this.#tasks.add(tracked)
  }

  /** Reports an error under the name of the loop. */
  report(error: unknown): void {
    const code = (isHoldfastError(error) ? error : findDatabaseError(error))?.code
    reportError(this.#context, this.#options.name, error, { code })
  }

  /** Waits for the last step and for all tasks, including those that tasks spawn. */
  async #finish(): Promise<void> {
    await this.#running
    while (this.#tasks.size > 0) await Promise.all(this.#tasks)
  }

  async #run(delayMs: number): Promise<void> {
    let failures = 0
    let hasSlept = delayMs > 0 && (await this.#wait(delayMs))
    while (!this.isStopping) {
      const result = await this.#options.step({ hasSlept }).catch((error: unknown) => {
        this.report(error)
        return 'failed' as const
      })
      if (result === 'done') return
      if (result === 'failed') {
        await this.pause(exponentialBackoffMs(BACKOFF_MS.first, failures, BACKOFF_MS.max))
        this.markBusy()
        failures += 1
      } else {
        failures = 0
        hasSlept = result > 0 && (await this.#wait(result))
      }
    }
  }

  /** Returns true if the loop was idle, and has slept instead. */
  async #wait(delayMs: number): Promise<boolean> {
    const { idle } = this.#options
    if (this.isStopping) return false
    if (idle === undefined || this.#tasks.size > 0 || !this.#idle.isIdle) {
      await this.#wakeup.wait(this.#context.world.timers, delayMs)
      return false
    }
    await this.#idle
      .sleep(this.#wakeup, idle.dueAt, idle.chore)
      .catch((error: unknown) => this.report(error))
    return true
  }
}
