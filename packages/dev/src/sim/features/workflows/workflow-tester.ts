/**
 * Tests the workflows of one seed: directs faults at their steps, checks the histories of their runs
 * and counts the coverage. `cases.ts` decides which faults each run gets.
 *
 * Invariants:
 *   forced-refusals-are-consistent: A business error is forced only for a key that was never sent, and every later
 *     request with that key receives it too, as it would from the callee's inbox.
 *   workflow-faults-outlast-fault-phase: A run usually outlives the request that started it, so these faults are also
 *     injected after the fault phase. Each ends by itself.
 *   systems-without-workflows-are-unchanged: A system without workflows is not changed.
 */
import {
  currentContext,
  devHooks,
  WORKER,
  header,
  HoldfastError,
  ON_COMPENSATED,
  openDatabase,
  SIMULATED_CANCEL_SQL,
  sleep,
  type System,
  type TelemetryEvent,
  type WorkflowAttempt,
} from 'holdfast/internal'
import { findOperationByRoute } from '../../checks/operations.ts'
import { type ServiceParts, wrapPools } from '../../cluster/cluster-feature.ts'
import { createConnectionPool, type DatabaseServer } from '../../database/server.ts'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import { Incarnation } from '../../kernel/process.ts'
import type { RoutedRequest } from '../../network/exchange.ts'
import type { Interception } from '../../network/interception.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import { CallAttempt, type KeyState } from './call-attempt.ts'
import {
  type CaseOptions,
  CasePicker,
  FAILURES,
  FAULTS,
  findOperation,
  learnStep,
  listEndings,
  type StepEnding,
  type TestedStep,
  type WorkflowEvent,
} from './cases.ts'
import { type WorkflowCoverage, WorkflowCoverageCounter } from './coverage.ts'
import { checkProgress, type WorkflowProblem } from './history.ts'
import { ObservedRun, type RunContext, type RunIdentity } from './observed-run.ts'

const CANCEL_REASON = 'Canceled by the simulator'

const IGNORED_CANCELLATION: WorkflowProblem = {
  check: 'is compensated if it is canceled before its pivot',
  detail: 'was canceled in time, but completed',
}

/** The tester of each process that runs workflows. */
const testers = new WeakMap<object, WorkflowTester>()

/** The parts of a simulation that the tester uses. */
export interface WorkflowTesterOptions
  extends CaseOptions, Pick<RunContext, 'scheduler' | 'faults'> {
  readonly seed: number
  readonly system: System
  /** Returns the database of a service, or all its shards. */
  readonly findDatabases: (service: string) => readonly DatabaseServer[]
  readonly violate: (check: string, detail: string) => void
}

/** Tests the workflows of one seed. */
export class WorkflowTester implements SimulatedFeature {
  readonly endings: StepEnding[] = []
  readonly #options: WorkflowTesterOptions
  readonly #context: RunContext
  readonly #runs = new Map<string, ObservedRun>()
  readonly #workflows = new Map<string, { readonly picker: CasePicker; runs: number }>()
  readonly #keys = new Map<string, KeyState>()
  readonly #attempts = new WeakMap<WorkflowAttempt, CallAttempt>()
  /** The cancellation that is in progress in a process. */
  readonly #canceling = new Map<Incarnation, Promise<unknown>>()
  /** Crashes a run before its first statement after a transaction, in case that is what saves the journal. */
  readonly #afterCommit = new Map<string, (worker: Incarnation) => boolean>()
  readonly #mustComplete = new Set<string>()
  #hasLostCommits = false
  #isFinished = false

  constructor(options: WorkflowTesterOptions) {
    this.#options = options
    this.#context = {
      ...options,
      coverage: new WorkflowCoverageCounter(),
      canInject: () => !this.#isFinished,
      cancel: (run, worker) => this.#cancel(run, worker),
      report: (run, problem) => this.#report(run, this.#hasLostCommits ? undefined : problem),
    }
  }

  get coverage(): readonly WorkflowCoverage[] {
    return this.#options.system.services.flatMap(({ name, workflows }) =>
      workflows.map((each) => this.#context.coverage.report(`${name}:${each.name}`)),
    )
  }

  /** True if a run that cannot compensate has waited for this job, so a cancellation could park that run. */
  mustComplete(service: string, job: string): boolean {
    return this.#mustComplete.has(`${service} ${job}`)
  }

  equip(parts: ServiceParts, worker: Incarnation): ServiceParts {
    if (parts.service.workflows.length === 0) return parts
    testers.set(worker, this)
    devHooks.beforeStep ??= () => {
      const current = currentExecutionContext()
      if (current instanceof Incarnation) testers.get(current)?.failIfPlanned(current, 'before')
    }
    devHooks.afterStep ??= () => {
      const current = currentExecutionContext()
      return current instanceof Incarnation ? testers.get(current)?.afterStep(current) : undefined
    }
    return wrapPools(parts, () => {
      const { operation, trace } = currentContext() ?? {}
      const name = `${operation} ${trace?.traceId}`
      const hasCrashed = this.#afterCommit.get(name)?.(worker)
      this.#afterCommit.delete(name)
      // The run must not outrun its crash or its cancellation.
      return hasCrashed === true ? sleep(worker.world.timers, 1) : this.#canceling.get(worker)
    })
  }

  /** A failover can make a run or a callee forget a step, so histories no longer prove anything. */
  onFailover(): void {
    this.#hasLostCommits = true
  }

  /** Stops injecting faults and checks the finished runs. Call it when the system is quiescent. */
  finish(): void {
    this.#isFinished = true
    for (const run of this.#runs.values())
      if (run.isFinished) for (const each of run.histories.values()) run.check(each.checkFinished())
  }

  /** Decides what happens to a request. */
  intercept(routed: RoutedRequest): Interception | undefined {
    if (this.#options.refusals.size === 0) return undefined
    const { intended, request, from } = routed
    const operation = findOperationByRoute(this.#options.system, intended.service, request)
    if (operation === undefined) return undefined
    const attempt = request.workflowAttempt?.isCall === true ? request.workflowAttempt : undefined
    const sentKey = request.headers[header.key] ?? request.withheldHeaders?.[header.key]
    const name = `${intended.service}.${operation.name}`
    const id =
      sentKey ?? (attempt && `${attempt.workflow} ${attempt.id} ${attempt.cycle} ${attempt.step}`)
    if (id === undefined) return undefined
    const key = this.#keys.getOrInsertComputed(`${name} ${id}`, () => ({
      id,
      isSent: false,
      refusal: undefined,
    }))
    const call = attempt && this.#findCallAttempt(attempt, from, name)
    if (call !== undefined)
      return call.intercept(key, { isMisrouted: routed.target.service !== intended.service })
    const { refusal } = key
    if (refusal !== undefined) return { onSend: ({ respond }) => respond(refusal) }
    key.isSent = true
    return undefined
  }

  /** Observes a telemetry event. Call it in the context of the code that reports it. */
  onTelemetry(event: TelemetryEvent): void {
    if (event.type !== 'workflow' && event.type !== 'job') return
    const worker = currentExecutionContext()
    if (!(worker instanceof Incarnation)) return
    if (event.type === 'workflow' && !event.change.startsWith('event-'))
      this.#onChange(event, worker)
    if (event.change !== (event.type === 'job' ? 'enqueued' : 'started')) return
    // A parent is canceled once it has children, so that it has something to undo.
    const { run, step } = this.#findStep(currentContext()?.workflowAttempt, worker) ?? {}
    if (step?.kind === 'child' || step?.kind === 'fanOut') run?.tryCancel(step, worker)
  }

  /** Fails the running step as `fail` does, which spares the hours that its retries would take. */
  failIfPlanned(worker: Incarnation, moment: keyof typeof FAILURES): void {
    const found = this.#findStep(currentContext()?.workflowAttempt, worker)
    if (
      found?.attempt.isCompensation === false &&
      found.run.tryInject(found.step, FAILURES[moment])
    )
      throw new HoldfastError('HF_FAIL_REQUESTED', { detail: 'failed_by_simulator' })
  }

  /** Runs when the function of a step or a transaction has returned, before anything is saved. */
  async afterStep(worker: Incarnation): Promise<void> {
    const found = this.#findStep(currentContext()?.workflowAttempt, worker)
    if (found === undefined) return
    const { run, step, attempt } = found
    this.failIfPlanned(worker, 'after')
    const prefix = attempt.isCompensation ? 'compensation-' : ''
    if (step.kind === 'step' && run.tryCrash(step, worker, `${prefix}crash-after`))
      await sleep(worker.world.timers, 1)
    if (!run.tryInject(step, FAULTS[`${prefix}lost-response`])) {
      this.#afterCommit.set(
        `${step.workflow} ${currentContext()?.trace.traceId}`,
        (next) => next === worker && run.tryCrash(step, worker, `${prefix}crash-after`),
      )
      return
    }
    this.#context.coverage.record(step, `${prefix}lost-response`)
    throw new HoldfastError('HF_JOB_INTERRUPTED', {
      detail: `the simulator has failed this attempt of step '${attempt.step}' after its function returned`,
    })
  }

  #findStep(attempt: WorkflowAttempt | undefined, { process }: Incarnation) {
    const service = process.isProgram ? WORKER : process.service
    const run = attempt && this.#runs.get(`${service}:${attempt.workflow} ${attempt.id}`)
    const step = attempt && run?.historyOf(attempt.cycle).find(attempt.step)
    return attempt && run && step && { attempt, run, step }
  }

  #findCallAttempt(attempt: WorkflowAttempt, worker: Incarnation, name: string) {
    const found = this.#findStep(attempt, worker)
    const operation = findOperation(this.#options.systems, worker.process.service, name)
    if (found === undefined || operation === undefined) return undefined
    const { external } = this.#options.system
    const isExternal = external.some((each) => each.name === operation.target)
    const call =
      this.#attempts.get(attempt) ?? new CallAttempt({ ...found, operation, worker, isExternal })
    this.#attempts.set(attempt, call)
    return call
  }

  #onChange(event: WorkflowEvent, worker: Incarnation): void {
    const { service, workflow, id, change, step: name = '', detail, cycle } = event
    const { coverage } = this.#context
    const [title, key] = [`${service}:${workflow}`, `${service}:${workflow} ${id}`]
    const own = this.#workflows.get(title) ?? {
      picker: new CasePicker(this.#options.seed),
      runs: 0,
    }
    this.#workflows.set(title, own)
    // An ID can start again after its retention.
    if (change === 'started' && this.#runs.get(key)?.isFinished === true) this.#runs.delete(key)
    const run =
      this.#runs.get(key) ??
      new ObservedRun({ service, workflow, id, ordinal: own.runs++ }, this.#context)
    this.#runs.set(key, run)
    const history = run.historyOf(cycle)
    this.#report(run.identity, checkProgress(event, this.#options.systems.length > 1))
    if (change === 'step-failed' || change === 'step-delayed') run.onAttemptFailed(name)
    if (change === 'compensating' && detail === CANCEL_REASON && run.cancellation !== undefined)
      coverage.record(run.cancellation.step, 'cancel')
    if (['compensating', 'compensated', 'failed'].includes(change))
      run.check(history.onCompensating())
    if (change === 'completed' && run.isCanceled) run.check(IGNORED_CANCELLATION)
    // A parent can compensate a child that has completed.
    if (['completed', 'compensating', 'compensated', 'failed'].includes(change))
      run.isFinished = change !== 'compensating'
    if ((change === 'completed' || change === 'repeated') && run.justCompleted !== undefined)
      coverage.noteLast(run.justCompleted)
    run.justCompleted = undefined
    if (change === 'step-started' && history.find(name) === undefined) {
      const final = this.#explainFinal(run, event)
      const step = learnStep(event, final, this.#options)
      if (final !== undefined) this.#mustComplete.add(`${service} ${step.target}`)
      else this.endings.push(...listEndings(step, run.identity.ordinal))
      history.onStart(name, step)
      run.chosen.push(...own.picker.pick(step, run.chosen))
    }
    const step = history.find(name)
    if (step === undefined) return
    if (change === 'step-started') coverage.record(step, 'attempt')
    if (change === 'step-completed') run.check(history.onCompleted(name))
    if (change === 'step-completed') run.justCompleted = step
    if (change === 'step-compensated') coverage.record(step, 'compensation')
    if (step.kind !== 'call') onLocalStep(run, step, event, worker)
  }

  /** Returns why a run cannot be canceled any longer. */
  #explainFinal(
    run: ObservedRun,
    { service, workflow, cycle, step }: WorkflowEvent,
  ): string | undefined {
    const history = run.historyOf(cycle)
    if (history.isCompensating || step === ON_COMPENSATED) return 'the run is already compensated'
    if (history.hasPassedPivot) return 'the step is after the pivot'
    const isAwaited = this.mustComplete(
      service,
      `workflow:${this.#storedNameOf(service, workflow)}`,
    )
    return isAwaited ? 'its parent would need an operator' : undefined
  }

  #storedNameOf(service: string, workflow: string): string {
    const owner = this.#options.system.services.find(({ name }) => name === service)
    return owner?.workflows.find(({ name }) => name === workflow)?.storedName ?? workflow
  }

  /** Another fault can make the statement fail. The run then continues, and the case is not covered. */
  async #cancel(run: ObservedRun, worker: Incarnation): Promise<void> {
    const { service, workflow, id } = run.identity
    const queries = this.#options.findDatabases(service).map(async (server) => {
      const database = openDatabase(createConnectionPool(server, worker), worker.world)
      const params = [this.#storedNameOf(service, workflow), id, CANCEL_REASON]
      const { rows } = await database.query(SIMULATED_CANCEL_SQL, params)
      run.isCanceled ||= rows.some(({ pivot }) => pivot === null)
    })
    const done = Promise.allSettled([...queries, this.#canceling.get(worker)])
    this.#canceling.set(worker, done)
    await done
    if (this.#canceling.get(worker) === done) this.#canceling.delete(worker)
  }

  #report({ service, workflow, id }: RunIdentity, problem: WorkflowProblem | undefined): void {
    if (problem === undefined) return
    const { check, detail } = problem
    this.#options.violate(`workflow ${service}:${workflow} ${check}`, `run ${id} ${detail}`)
  }
}

/** A step is reported as started before it runs, and as completed or compensated once that has been saved. */
function onLocalStep(
  run: ObservedRun,
  step: TestedStep,
  { change, step: name = '', cycle }: WorkflowEvent,
  worker: Incarnation,
): void {
  if (change === 'step-started') {
    // A cancellation would roll back the transaction that is about to begin.
    if (/step|sleep|wait/.test(step.kind ?? '')) run.tryCancel(step, worker)
    run.tryCrash(step, worker, 'crash-before')
  }
  if (change === 'compensation-started') run.tryCrash(step, worker, 'compensation-crash-before')
  if (change === 'step-completed') {
    run.check(run.historyOf(cycle).onEffect(name))
    run.tryCancel(step, worker)
    run.tryCrash(step, worker, 'crash-after')
  }
  if (change === 'step-compensated') {
    run.check(run.historyOf(cycle).onCompensated(name))
    run.tryCrash(step, worker, 'compensation-crash-after')
  }
}
