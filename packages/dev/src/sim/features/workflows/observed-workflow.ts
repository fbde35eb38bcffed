/**
 * One workflow of a run: its history, and the faults that the seed directs at it.
 *
 * Invariants:
 *   S1. Each fault is injected at most once per workflow, so the workflow can always finish.
 *   S2. A fault changes only what the outside world could change: a message, a process, or the
 *       request to cancel or retry that an operator can make at any time.
 */
import { openDatabase } from 'holdfast/internal'
import { createConnectionPool, type DatabaseServer } from '../../database/server.ts'
import type { Faults } from '../../kernel/faults/fault.ts'
import type { Incarnation } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { retryWhenIdle } from '../parked-work.ts'
import { nameFault, type StepFault, type TestedStep } from './cases.ts'
import type { WorkflowCase, WorkflowCoverageCounter } from './coverage.ts'
import { WorkflowHistory, type WorkflowProblem } from './history.ts'

/** How long a crashed process stays down, in milliseconds. */
const DOWN_MS = 200

/** What the workflows of one run share. */
export interface WorkflowRunContext {
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly coverage: WorkflowCoverageCounter
  /** False once the final checks have begun. */
  readonly canInject: () => boolean
  /** Returns the database of a service, or all its shards. */
  readonly findDatabases: (service: string) => readonly DatabaseServer[]
  readonly report: (workflow: ObservedWorkflow, problem: WorkflowProblem | undefined) => void
}

/** Identifies a workflow within a run. */
export interface WorkflowIdentity {
  /** Such as `orders:checkout`. */
  readonly name: string
  readonly id: string
  /** The number of workflows with this name that the run has seen before this one. */
  readonly ordinal: number
}

/** One workflow of a run. */
export class ObservedWorkflow {
  readonly identity: WorkflowIdentity
  readonly context: WorkflowRunContext
  readonly history: WorkflowHistory = new WorkflowHistory()
  /** Delivers each request that is held back, by the path of its step. */
  readonly heldCalls: Map<string, () => void> = new Map()
  /** The calls that have succeeded without the workflow receiving the response, by path. */
  readonly lostResponses: Map<
    string,
    { readonly step: TestedStep; readonly covered: WorkflowCase; readonly by: Incarnation }
  > = new Map()
  /** The latest cancellation, which settles when its statement has ended. */
  cancellation: { readonly by: Incarnation; readonly done: Promise<unknown> } | undefined
  hasSentPivot = false
  isFinished = false
  #wasRetried = false
  readonly #chosen: readonly string[]
  readonly #tried = new Set<string>()
  /** The process whose responses each injected fault loses. */
  readonly #losingAt = new Map<string, Incarnation>()

  constructor(identity: WorkflowIdentity, chosen: readonly string[], context: WorkflowRunContext) {
    this.identity = identity
    this.#chosen = chosen
    this.context = context
  }

  /** Returns true if the fault must be injected now, and records it. */
  tryInject(step: TestedStep, fault: StepFault): boolean {
    const name = nameFault(step, fault)
    if (this.#tried.has(name) || !this.context.canInject()) return false
    this.#tried.add(name)
    const isChosen = this.#chosen.includes(name)
    return this.context.faults.injectDirected(`${name}#${this.identity.ordinal}`, isChosen)
  }

  /**
   * Like `tryInject`, for a fault that loses responses. If the process crashes, for example because
   * of another workflow's fault, the loss continues in the attempt that replaces the interrupted one.
   */
  tryLoseResponses(step: TestedStep, fault: StepFault, worker: Incarnation): boolean {
    const name = nameFault(step, fault)
    const isLost = this.#losingAt.get(name)?.isDead === true || this.tryInject(step, fault)
    if (isLost) this.#losingAt.set(name, worker)
    return isLost
  }

  /** Reports the problem, if there is one. */
  check(problem: WorkflowProblem | undefined): void {
    this.context.report(this, problem)
  }

  /** The workflow has recorded a failed attempt. If the call succeeded, its outcome was unknown. */
  onAttemptFailed(path: string): void {
    const lost = this.lostResponses.get(path)
    this.lostResponses.delete(path)
    if (lost !== undefined && !lost.by.isDead) this.context.coverage.record(lost.step, lost.covered)
  }

  /** Crashes the process that runs the workflow as soon as its current event ends. */
  crash(worker: Incarnation, step: TestedStep, covered: WorkflowCase): void {
    const { scheduler, coverage } = this.context
    const run = (): void => {
      coverage.record(step, covered)
      // Another fault may already have crashed the process at this point of the step.
      if (worker.isDead) return
      worker.process.crash(`killed at ${step.name}`)
      worker.process.start(DOWN_MS)
    }
    scheduler.at({ afterUs: 0, label: `crash at ${step.name}`, run })
  }

  /**
   * Retries a workflow that crashes have parked, as an operator would, because injected faults can stop its
   * process that often. Returns false the second time, or without faults: the workflow is then the cause.
   */
  retryAfterCrashes(service: string, workflow: string): boolean {
    const { scheduler, faults, findDatabases } = this.context
    if (this.#wasRetried || faults.fired.length === 0) return false
    this.#wasRetried = true
    for (const server of findDatabases(service))
      retryWhenIdle(scheduler, server, () =>
        server.write(SIMULATED_RETRY, [workflow, this.identity.id]),
      )
    return true
  }

  /** Cancels the workflow over a connection of its own process, as a handler would. */
  cancel(worker: Incarnation, { workflow }: TestedStep): void {
    const servers = this.context.findDatabases(workflow.service)
    const text = buildSimulatedCancel({ isSharded: servers.length > 1 })
    const queries = servers.map((server) => {
      const pool = createConnectionPool(server, worker)
      return openDatabase(pool, worker.world).query(text, [workflow.name, this.identity.id])
    })
    const [only, second] = queries
    const query = only !== undefined && second === undefined ? only : Promise.allSettled(queries)
    // Another fault can make the statement fail. The workflow then continues, and the case is not covered.
    this.cancellation = { by: worker, done: query.catch(() => undefined) }
  }
}
