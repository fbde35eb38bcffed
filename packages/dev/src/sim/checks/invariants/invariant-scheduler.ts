/**
 * Decides when the checks of a scenario run.
 *
 * Invariants:
 *   checks-start-after-workload: No check runs before the workload has started. A workload resets its variables when it
 *     starts, so until then they hold the values of the previous run.
 */
import type { ExecutionContext } from '../../kernel/current-process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import {
  type CheckedDatabase,
  type CheckFailure,
  type Checks,
  type CheckSources,
  InvariantRunner,
} from './invariants.ts'
import { ReachabilityTracker } from './sometimes.ts'

/**
 * How long an open transaction may postpone all checks, in microseconds. Most transactions finish
 * sooner.
 */
const POSTPONE_US_MAX = 500_000

/** The scenario option under which a check is declared. */
type CheckKind = 'always' | 'finally' | 'eventually'

/** Schedules the checks of one run. */
export class InvariantScheduler {
  readonly #servers: ReadonlyMap<string, CheckedDatabase>
  readonly #runners: Readonly<Record<CheckKind, InvariantRunner>>
  readonly #reachability: ReachabilityTracker
  #hasBegun = false
  readonly #scheduler: Scheduler
  /** The time of the oldest change that has not been checked. */
  #changedAtUs: number | undefined

  constructor(
    {
      always = {},
      finally: finalChecks = {},
      eventually = {},
      sometimes = {},
    }: Partial<Record<CheckKind | 'sometimes', Checks>>,
    context: CheckSources & {
      readonly observer: ExecutionContext
      readonly scheduler: Scheduler
    },
  ) {
    this.#scheduler = context.scheduler
    this.#servers = context.servers
    this.#runners = {
      always: new InvariantRunner({ checks: always, ...context }),
      finally: new InvariantRunner({ checks: finalChecks, ...context }),
      eventually: new InvariantRunner({ checks: eventually, ...context }),
    }
    this.#reachability = new ReachabilityTracker({ checks: sometimes, ...context })
  }

  /** The `sometimes` checks that were satisfied, and the failure details of the others. */
  get reachability(): Pick<ReachabilityTracker, 'reached' | 'unreachedReasons'> {
    return this.#reachability
  }

  /** Enables the checks. Call it once the workload has run up to its first `await`. */
  begin(): void {
    this.#hasBegun = true
  }

  /** Records that data was committed, or lost in a failover. */
  markChanged(): void {
    this.#changedAtUs ??= this.#scheduler.nowUs
  }

  /** True if there are unchecked changes and `runDue` can check them now. */
  get hasDueChecks(): boolean {
    if (!this.#hasBegun || this.#changedAtUs === undefined) return false
    if (this.#isIdle) return true
    const isOverdue = this.#scheduler.nowUs - this.#changedAtUs > POSTPONE_US_MAX
    return isOverdue && this.#runners.always.hasRunnableChecks
  }

  get #isIdle(): boolean {
    return [...this.#servers.values()].every((server) => server.isIdle)
  }

  /** Runs the checks whose data may have changed. Returns the first `always` check that fails. */
  async runDue(): Promise<CheckFailure | undefined> {
    if (!this.#isIdle) return this.#runners.always.runOnIdleDatabases()
    this.#changedAtUs = undefined
    await this.#reachability.runDue()
    return this.#runners.always.runDue()
  }

  /** Returns true if all `eventually` checks pass. */
  async checkEventually(): Promise<boolean> {
    return (await this.#runners.eventually.runAll()) === undefined
  }

  /** Runs all checks at the end of the run. Returns the first failure. */
  async runFinal(): Promise<(CheckFailure & { readonly kind: CheckKind }) | undefined> {
    await this.#reachability.runDue({ isLast: true })
    for (const kind of ['always', 'finally', 'eventually'] as const) {
      const failure = await this.#runners[kind].runAll()
      if (failure !== undefined) return { ...failure, kind }
    }
    return undefined
  }
}
