/**
 * Tests the workflows of one run: directs faults at their steps, checks their histories and counts the
 * coverage. `cases.ts` decides which faults each workflow gets.
 *
 * Invariants:
 *   T1. A business error is forced only for a key that was never sent, and every later request with
 *       that key receives it too, as it would from the callee's inbox.
 *   T2. A workflow usually outlives the request that started it, so these faults are also injected after
 *       the fault phase. Each ends by itself, and only the first WORKFLOWS_MAX workflows of a name get any.
 *   T3. A run without workflows is not changed.
 */
import { header, type WorkflowAttempt, type System, type TelemetryEvent } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { RoutedRequest } from '../../network/exchange.ts'
import type { Interception } from '../../network/interception.ts'
import { Incarnation } from '../../kernel/process.ts'
import { findOperationByRoute } from '../../checks/operations.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import { CallAttempt, type KeyState } from './call-attempt.ts'
import { chooseFaults, FAULTS, type WorkflowTests, type TestedStep } from './cases.ts'
import { WorkflowCoverageCounter, type WorkflowStepCoverage } from './coverage.ts'
import {
  type DeclaredStep,
  listDeclaredSteps,
  withoutIndexes,
} from '../../checks/workflow-steps.ts'
import { checkStuckReason, type WorkflowProblem } from './history.ts'
import { ObservedWorkflow, type WorkflowRunContext } from './observed-workflow.ts'

const WORKFLOWS_MAX = 16

const PARKED_BY_CRASHES = /^Its process stopped .* needs an operator/

type WorkflowEvent = Extract<TelemetryEvent, { readonly type: 'workflow' }>

/** The parts of a run that the tester uses. */
export interface WorkflowTesterOptions extends Pick<
  WorkflowRunContext,
  'scheduler' | 'faults' | 'findDatabases'
> {
  readonly seed: number
  readonly system: System
  readonly previousVersion: System | undefined
  readonly tests: WorkflowTests
  readonly violate: (check: string, detail: string) => void
}

/** Tests the workflows of one run. */
export class WorkflowTester implements SimulatedFeature {
  readonly #options: WorkflowTesterOptions
  readonly #context: WorkflowRunContext
  readonly #workflows = new Map<string, ObservedWorkflow>()
  readonly #counts = new Map<string, number>()
  readonly #keys = new Map<string, KeyState>()
  readonly #attempts = new WeakMap<WorkflowAttempt, CallAttempt>()
  /** The workflows whose histories cannot be checked. */
  readonly #uncheckedWorkflows: ReadonlySet<string>
  #hasLostCommits = false
  #isFinished = false

  constructor(options: WorkflowTesterOptions) {
    this.#options = options
    this.#uncheckedWorkflows = findUncheckedWorkflows(options.system, options.previousVersion)
    this.#context = {
      ...options,
      coverage: new WorkflowCoverageCounter(),
      canInject: () => !this.#isFinished,
      report: (workflow, problem) => {
        const isReliable =
          !this.#hasLostCommits && !this.#uncheckedWorkflows.has(workflow.identity.name)
        if (isReliable) this.#report(workflow, problem)
      },
    }
  }

  get coverage(): readonly WorkflowStepCoverage[] {
    return this.#context.coverage.report(this.#options.tests.steps.values())
  }

  /** A failover can make a workflow or a callee forget a step, so histories no longer prove anything. */
  onFailover(): void {
    this.#hasLostCommits = true
  }

  /** Stops injecting faults and checks the finished workflows. Call it when the system is quiescent. */
  finish(): void {
    this.#isFinished = true
    const workflows = [...this.#workflows.values()].filter(({ isFinished }) => isFinished)
    const failed = workflows.find(({ history }) => history.checkFinished() !== undefined)
    failed?.check(failed.history.checkFinished())
  }

  /** Decides what happens to a request. */
  intercept(routed: RoutedRequest): Interception | undefined {
    if (this.#options.tests.steps.size === 0) return undefined
    const { intended, request, from } = routed
    const operation = findOperationByRoute(this.#options.system, intended.service, request)
    if (operation === undefined) return undefined
    const attempt = request.workflowAttempt
    const sentKey = request.headers[header.key] ?? request.withheldHeaders?.[header.key]
    const name = `${intended.service}.${operation.name}`
    const id = sentKey ?? (attempt && `${attempt.workflow} ${attempt.id} ${attempt.path}`)
    if (id === undefined) return undefined
    const key = this.#keys.get(`${name} ${id}`) ?? { isSent: false, refusal: undefined }
    this.#keys.set(`${name} ${id}`, key)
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
    if (event.type === 'workflow' && event.change !== 'signal-unmatched') this.#onChange(event)
  }

  #findCallAttempt(
    attempt: WorkflowAttempt,
    worker: Incarnation,
    operation: string,
  ): CallAttempt | undefined {
    const name = `${worker.process.service}:${attempt.workflow}`
    const tested = this.#options.tests.steps.get(`${name}/${withoutIndexes(attempt.path)}`)
    if (tested?.step.kind !== 'call') return undefined
    const { step } = tested
    const expected = attempt.isCompensation ? step.compensation?.operation : step.operation
    // The previous version of a rolling deploy may call another operation in this step.
    if (`${expected?.target}.${expected?.operation.name}` !== operation) return undefined
    const workflow = this.#observe(name, attempt.id)
    const isExternal = this.#options.system.external.some((each) => each.name === expected?.target)
    const call =
      this.#attempts.get(attempt) ??
      new CallAttempt({ workflow, tested, step, attempt, worker, isExternal })
    this.#attempts.set(attempt, call)
    return call
  }

  #observe(name: string, id: string): ObservedWorkflow {
    const known = this.#workflows.get(`${name} ${id}`)
    if (known !== undefined) return known
    const ordinal = this.#counts.get(name) ?? 0
    this.#counts.set(name, ordinal + 1)
    const cases = ordinal < WORKFLOWS_MAX ? (this.#options.tests.cases.get(name) ?? []) : []
    const chosen = chooseFaults(cases, this.#options.seed, ordinal)
    const workflow = new ObservedWorkflow({ name, id, ordinal }, chosen, this.#context)
    this.#workflows.set(`${name} ${id}`, workflow)
    return workflow
  }

  #onChange(event: WorkflowEvent): void {
    const { change, id, step: path = '', detail = '' } = event
    const name = `${event.service}:${event.workflow}`
    // An ID can start again after its retention.
    if (change === 'started' && this.#workflows.get(`${name} ${id}`)?.isFinished === true)
      this.#workflows.delete(`${name} ${id}`)
    const workflow = this.#observe(name, id)
    if (change === 'stuck') this.#onStuck(workflow, event, detail)
    if (change === 'step-failed') workflow.onAttemptFailed(path)
    // A step that has no attempts left is not reported as failed.
    if (change === 'compensating')
      for (const each of workflow.lostResponses.keys()) workflow.onAttemptFailed(each)
    // A parent can compensate a child that has completed.
    if (change === 'compensating') workflow.isFinished = false
    if (change === 'completed' || change === 'compensated') workflow.isFinished = true
    if (change === 'compensating' || change === 'compensation-started' || change === 'compensated')
      workflow.check(workflow.history.onCompensating())
    const tested = this.#options.tests.steps.get(`${name}/${withoutIndexes(path)}`)
    if (tested === undefined) return
    if (change === 'step-started') {
      this.#context.coverage.record(tested, 'attempt')
      workflow.history.onStart(path, tested)
    }
    if (change === 'step-completed') workflow.history.onCompleted(path)
    if (change === 'step-compensated') this.#context.coverage.record(tested, 'compensation')
    if (tested.step.kind === 'local') onLocalStep(workflow, tested, event)
  }

  #onStuck(workflow: ObservedWorkflow, event: WorkflowEvent, reason: string): void {
    if (PARKED_BY_CRASHES.test(reason) && workflow.retryAfterCrashes(event.service, event.workflow))
      return
    this.#report(workflow, checkStuckReason(reason))
  }

  #report({ identity }: ObservedWorkflow, problem: WorkflowProblem | undefined): void {
    if (problem === undefined) return
    const { name, id } = identity
    this.#options.violate(`workflow ${name} ${problem.check}`, `workflow ${id} ${problem.detail}`)
  }
}

/** A local step is reported before its transaction begins and after it has committed. */
function onLocalStep(
  workflow: ObservedWorkflow,
  tested: TestedStep,
  { change, step = '' }: WorkflowEvent,
): void {
  const worker = currentExecutionContext()
  if (!(worker instanceof Incarnation)) return
  if (change === 'step-started' && workflow.tryInject(tested, FAULTS.crashBefore))
    workflow.crash(worker, tested, 'crash-before')
  if (
    change === 'compensation-started' &&
    workflow.tryInject(tested, FAULTS.crashBeforeCompensation)
  )
    workflow.crash(worker, tested, 'compensation-crash-before')
  if (change === 'step-completed') {
    workflow.check(workflow.history.onEffect(step))
    if (workflow.tryInject(tested, FAULTS.cancel)) workflow.cancel(worker, tested)
    if (workflow.tryInject(tested, FAULTS.crashAfter)) workflow.crash(worker, tested, 'crash-after')
  }
  if (change === 'step-compensated') {
    workflow.check(workflow.history.onCompensated(step))
    if (workflow.tryInject(tested, FAULTS.crashAfterCompensation))
      workflow.crash(worker, tested, 'compensation-crash-after')
  }
}

/**
 * Returns the workflows in which the two versions of a rolling deploy have different steps, and those
 * that repeat. A crash can hide the end of a cycle, after which its steps are rightly not compensated.
 */
function findUncheckedWorkflows(system: System, previous: System = system): ReadonlySet<string> {
  const [now, before] = [listDeclaredSteps(system), listDeclaredSteps(previous)]
  const unchecked = now.filter(
    (step, index) =>
      step.workflow.repeatWhile !== undefined || outline(step) !== outline(before[index]),
  )
  return new Set(unchecked.map(({ workflowName }) => workflowName))
}

function outline(declared: DeclaredStep | undefined): string {
  if (declared === undefined) return ''
  const { name, step } = declared
  const undo = step.kind === 'call' ? step.compensation?.operation.operation.name : ''
  return `${name} ${step.kind} ${step.phase} ${undo}`
}
