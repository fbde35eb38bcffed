/**
 * One run of a workflow: its history, and the faults that the seed directs at it.
 *
 * Invariants:
 *   each-fault-is-injected-once: Each fault is injected at most once per run, so the run can always finish.
 *   workflow-faults-are-external: A fault changes only what the outside world could change: a message, a process, the
 *     success of an attempt, or the request to cancel that an operator can make at any time.
 */
import type { Faults } from '../../kernel/faults/fault.ts'
import type { Incarnation } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { FAULTS, nameFault, type StepFault, type TestedStep, type WorkflowCase } from './cases.ts'
import type { WorkflowCoverageCounter } from './coverage.ts'
import { WorkflowHistory, type WorkflowProblem } from './history.ts'

/** How long a crashed process stays down, in milliseconds. */
const DOWN_MS = 200

/** What the runs of one seed share. */
export interface RunContext {
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly coverage: WorkflowCoverageCounter
  /** False once the final checks have begun. */
  readonly canInject: () => boolean
  /** Cancels a run over a connection of its own process, as a handler would. It never rejects. */
  readonly cancel: (run: ObservedRun, worker: Incarnation) => Promise<unknown>
  readonly report: (run: RunIdentity, problem: WorkflowProblem | undefined) => void
}

/** Identifies a run within a seed. */
export interface RunIdentity {
  readonly service: string
  readonly workflow: string
  readonly id: string
  /** The number of earlier runs of this workflow. */
  readonly ordinal: number
}

/** One run. */
export class ObservedRun {
  readonly identity: RunIdentity
  readonly context: RunContext
  /** The history of each cycle. */
  readonly histories: Map<number, WorkflowHistory> = new Map()
  /** Delivers each request that is held back, by the name of its step. */
  readonly heldCalls: Map<string, () => void> = new Map()
  /** The calls that have succeeded without the run receiving the response, by the name of their step. */
  readonly lostResponses: Map<
    string,
    { readonly step: TestedStep; readonly covered: WorkflowCase; readonly by: Incarnation }
  > = new Map()
  /** The faults that the seed has chosen for this run. */
  readonly chosen: string[] = []
  /** The latest cancellation, which settles when its statement has ended. */
  cancellation:
    | { readonly step: TestedStep; readonly by: Incarnation; readonly done: Promise<unknown> }
    | undefined
  /** The step that the run's latest event has reported as completed. */
  justCompleted: TestedStep | undefined
  /** True once a cancellation has committed before the pivot. */
  isCanceled = false
  hasSentPivot = false
  isFinished = false
  readonly #tried = new Set<string>()
  /** The process whose responses each injected fault loses. */
  readonly #losingAt = new Map<string, Incarnation>()

  constructor(identity: RunIdentity, context: RunContext) {
    this.identity = identity
    this.context = context
  }

  historyOf(cycle = 0): WorkflowHistory {
    return this.histories.getOrInsertComputed(cycle, () => new WorkflowHistory())
  }

  /** Returns true if the fault must be injected now, and records it. */
  tryInject(step: TestedStep, fault: StepFault): boolean {
    const { faults, canInject } = this.context
    const name = nameFault(step, fault)
    if (this.#tried.has(name) || !canInject()) return false
    this.#tried.add(name)
    const own = `${name}#${this.identity.ordinal}`
    // Shrinking removes other faults, after which another run may be the first to reach the step.
    return faults.injectDirected(own, this.chosen.includes(name) || faults.isKept(own))
  }

  /**
   * Like `tryInject`, for a fault that loses responses. If the process crashes, for example because
   * of another run's fault, the loss continues in the attempt that replaces the interrupted one.
   */
  tryLoseResponses(step: TestedStep, fault: StepFault, worker: Incarnation): boolean {
    const name = nameFault(step, fault)
    const isLost = this.#losingAt.get(name)?.isDead === true || this.tryInject(step, fault)
    if (isLost) this.#losingAt.set(name, worker)
    return isLost
  }

  tryCancel(step: TestedStep, by: Incarnation): void {
    if (this.tryInject(step, FAULTS.cancel))
      this.cancellation = { step, by, done: this.context.cancel(this, by) }
  }

  /** Crashes the process if the run has that case, and then returns true. */
  tryCrash(step: TestedStep, worker: Incarnation, covered: WorkflowCase): boolean {
    const isDue = this.tryInject(step, FAULTS[covered])
    if (isDue) this.crash(step, worker, covered)
    return isDue
  }

  /** Crashes the process as soon as its current event ends. */
  crash(step: TestedStep, worker: Incarnation, covered: WorkflowCase): void {
    const { scheduler, coverage } = this.context
    const name = `${step.workflow}/${step.group}`
    const run = (): void => {
      coverage.record(step, covered)
      // Another fault may already have crashed the process at this point of the step.
      if (worker.isDead) return
      worker.process.crash(`killed at ${name}`)
      worker.process.start(DOWN_MS)
    }
    scheduler.at({ afterUs: 0, label: `crash at ${name}`, run })
  }

  /** Reports the problem, if there is one. */
  check(problem: WorkflowProblem | undefined): void {
    this.context.report(this.identity, problem)
  }

  /** The run has recorded a failed attempt. If the call succeeded, its outcome was unknown. */
  onAttemptFailed(name: string): void {
    const lost = this.lostResponses.get(name)
    this.lostResponses.delete(name)
    if (lost !== undefined && !lost.by.isDead) this.context.coverage.record(lost.step, lost.covered)
  }
}
