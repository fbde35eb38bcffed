/**
 * One claimed job that is declared with `batch`, as the queue sees it. It has its own lease and slot.
 */
import { leaseMsOf } from '../queue/lease-duration.ts'
import type { Outcome, Slot, WorkAttempt } from '../queue/kind.ts'
import { Attempt, type AttemptOptions } from './attempt.ts'
import type { JobLease } from './lease.ts'

/** Why the queue asks an attempt to stop. */
export type StopReason = Parameters<WorkAttempt['interrupt']>[0]

/** Waits until a batch or an ordinary attempt has ended its job. */
export class BatchMember implements WorkAttempt {
  readonly options: AttemptOptions
  readonly slot: Slot
  readonly lease: JobLease
  /** The function of a batch reports no progress. */
  hasNewProgress = false
  /** The parsed input, once the job is known to fit into a batch. */
  input: unknown
  #interruption: StopReason | undefined
  #onInterrupt: ((reason: StopReason) => void) | undefined
  #hasStarted = false
  #started: PromiseWithResolvers<void> | undefined
  readonly #outcome = Promise.withResolvers<Outcome>()

  constructor(options: AttemptOptions, slot: Slot) {
    const { name, tenant, id, owner, bucket, commits } = options.claimed
    const leaseMs = leaseMsOf(options.runtime)
    this.options = options
    this.slot = slot
    this.lease = {
      name,
      tenant,
      id,
      owner,
      bucket,
      leaseMs,
      commits,
      progress: null,
      keyring: options.runtime.keyring,
    }
  }

  get started(): Promise<void> {
    return this.#hasStarted
      ? Promise.resolve()
      : (this.#started ??= Promise.withResolvers()).promise
  }

  get isInterrupted(): boolean {
    return this.#interruption !== undefined
  }

  /** The key whose order it keeps, if its row says that it is ordered. */
  get orderedKey(): string | undefined {
    const { context, key } = this.options.claimed
    return context.isOrdered === true ? key : undefined
  }

  interrupt(reason: StopReason): void {
    this.#interruption = reason
    this.#onInterrupt?.(reason)
  }

  run(): Promise<Outcome> {
    return this.#outcome.promise
  }

  /** Passes its interruptions to whatever runs it from now on, including one that has already occurred. */
  forwardInterruptions(listener: (reason: StopReason) => void): void {
    this.#onInterrupt = listener
    if (this.#interruption !== undefined) listener(this.#interruption)
  }

  markStarted(): void {
    this.#hasStarted = true
    this.#started?.resolve()
  }

  /** Only the first call of `end` or `abort` counts. */
  end(outcome: Outcome): void {
    this.markStarted()
    this.#outcome.resolve(outcome)
  }

  /** Says that its outcome could not be saved. */
  abort(error: unknown): void {
    this.markStarted()
    this.#outcome.reject(error)
  }

  /** Leaves the job to an ordinary attempt. It never rejects. */
  async runAlone(): Promise<void> {
    const attempt = new Attempt(this.options, this.slot)
    void attempt.started.then(() => this.markStarted())
    await this.leaveTo(attempt, () => attempt.run())
  }

  /** Ends with the outcome of an attempt. It never rejects. */
  async leaveTo(attempt: Attempt, run: () => Promise<Outcome>): Promise<void> {
    this.forwardInterruptions((reason) => attempt.interrupt(reason))
    try {
      this.end(await run())
    } catch (error) {
      this.abort(error)
    }
  }
}
