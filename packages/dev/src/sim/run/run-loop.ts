/**
 * Advances the virtual time of a run, and runs the `always` checks when they are due. Every phase waits through it.
 *
 * Invariants:
 *   first-violation-stops-the-run: A run stops at its first violation, so the trace ends at the failure.
 */
import type { InvariantScheduler } from '../checks/invariants/invariant-scheduler.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { Assembly } from './assembly.ts'
import type { RunOptions } from './options.ts'
import type { ViolationLog } from './violation-log.ts'

/** Runs the scheduler of one run. */
export class RunLoop {
  readonly #scheduler: Scheduler
  readonly #invariants: InvariantScheduler
  readonly #violations: ViolationLog
  readonly #signal: RunOptions['signal']
  #endUs: number

  constructor({ scheduler, invariants, violations, options }: Assembly) {
    this.#scheduler = scheduler
    this.#invariants = invariants
    this.#violations = violations
    this.#signal = options.signal
    this.#endUs = (options.untilMs ?? Infinity) * 1_000
  }

  /** True once the run has reached `untilMs`, or was interrupted. */
  get isPastTimeLimit(): boolean {
    return this.#scheduler.nowUs >= this.#endUs || this.#signal?.aborted === true
  }

  get isOver(): boolean {
    return !this.#violations.isEmpty || this.isPastTimeLimit
  }

  /** The virtual time at which the run ends at the latest. */
  get endUs(): number {
    return this.#endUs
  }

  /** Ends the run now, without its final checks. */
  stop(): void {
    this.#endUs = this.#scheduler.nowUs
  }

  /** Runs until `isDone`, the end of the run, or for `withinMs` of virtual time. */
  async runUntil(withinMs: number, isDone: () => boolean): Promise<void> {
    await this.runUntilUs(this.#scheduler.nowUs + withinMs * 1_000, isDone)
  }

  async runUntilUs(untilUs: number, isDone: () => boolean): Promise<void> {
    await this.#scheduler.run({
      untilUs: Math.min(untilUs, this.#endUs),
      isDone: () => !this.#violations.isEmpty || this.#signal?.aborted === true || isDone(),
      afterEvent: () => (this.#invariants.hasDueChecks ? this.#runDueChecks() : undefined),
    })
  }

  async #runDueChecks(): Promise<void> {
    if (!this.#violations.isEmpty) return
    const failure = await this.#invariants.runDue()
    if (failure !== undefined) this.#violations.reportCheck('always', failure)
  }
}
