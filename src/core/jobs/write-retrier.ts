/**
 * Repeats the fenced writes of one attempt while the database is unavailable, so that its function need not run again.
 */
import { exponentialBackoffMs } from '../base/async/exponential-backoff.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { isUnreadable } from '../encryption/values.ts'
import { classifyError, errorCodeOf } from '../queue/classify-error.ts'
import { HANDOVER_MS } from '../queue/function-runner.ts'
import { createLogger } from '../telemetry/logger.ts'

const RETRIES = { firstMs: 100, delayMsMax: 5_000, totalMsMax: 3_600_000 }

/** A write that keeps failing is logged at once, and then once in this time. */
const LOG_INTERVAL_MS = 60_000

/** The retrier of one attempt of a job or a run. */
export class WriteRetrier {
  readonly #context: Runtime
  readonly #id: string
  /** Each function ends a wait. */
  readonly #onClose: (() => void)[] = []
  #isClosed = false
  #loggedMs = -Infinity

  /** `id` identifies the job or the run in the log. */
  constructor(context: Runtime, id: string) {
    this.#context = context
    this.#id = id
  }

  /**
   * Repeats a write until the database accepts it, for up to an hour or until the attempt has been handed over.
   * `mayRepeat` can rule out an error that would otherwise be repeated.
   */
  async persist<T>(
    write: (previousError: unknown) => Promise<T>,
    mayRepeat?: (error: unknown) => boolean,
  ): Promise<T> {
    const { clock, random } = this.#context.world
    const { firstMs, delayMsMax, totalMsMax } = RETRIES
    const untilMs = clock.monotonicMs() + totalMsMax
    for (let round = 0, previous: unknown; ; round += 1) {
      try {
        return await write(previous)
      } catch (error) {
        // Only another process can have a key that this one lacks.
        const isWaiting = classifyError(error, 'write') === 'waiting' && !isUnreadable(error)
        if (!isWaiting || mayRepeat?.(error) === false || clock.monotonicMs() >= untilMs)
          throw error
        previous = error
      }
      this.#log(previous)
      const delayMs = ((1 + random.float()) / 2) * exponentialBackoffMs(firstMs, round, delayMsMax)
      if (!(await this.sleep(delayMs))) throw previous
    }
  }

  /** Waits before a repetition. Returns false if the retrier has given up meanwhile. */
  sleep(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#isClosed) return resolve(false)
      const cancel = this.#context.world.timers.after(ms, () => resolve(true))
      this.#onClose.push(cancel, () => resolve(false))
    })
  }

  /** Stops repeating after `HANDOVER_MS`. */
  giveUpSoon(): void {
    this.#onClose.push(this.#context.world.timers.after(HANDOVER_MS, () => this.close()))
  }

  close(): void {
    this.#isClosed = true
    for (const endWait of this.#onClose) endWait()
  }

  #log(error: unknown): void {
    const nowMs = this.#context.world.clock.monotonicMs()
    if (nowMs - this.#loggedMs < LOG_INTERVAL_MS) return
    this.#loggedMs = nowMs
    const fields = { id: this.#id, code: errorCodeOf(error), reason: describeError(error) }
    createLogger(this.#context).warn(
      'the database has not accepted a write, which is being repeated',
      fields,
    )
  }
}
