/**
 * Tests the sagas of one run: directs faults at their steps, checks their histories and counts the
 * coverage. `cases.ts` decides which faults each saga gets.
 *
 * Invariants:
 *   T1. A business error is forced only for a key that was never sent, and every later request with
 *       that key receives it too, as it would from the callee's inbox.
 *   T2. A saga usually outlives the request that started it, so these faults are also injected after
 *       the fault phase. Each ends by itself, and only the first SAGAS_MAX sagas of a name get any.
 *   T3. A run without sagas is not changed.
 */
import { header, type SagaAttempt, type System, type TelemetryEvent } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { RoutedRequest } from '../../network/exchange.ts'
import type { Interception } from '../../network/interception.ts'
import { Incarnation } from '../../kernel/process.ts'
import { findOperationByRoute } from '../../checks/operations.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import { CallAttempt, type KeyState } from './call-attempt.ts'
import { chooseFaults, FAULTS, type SagaTests, type TestedStep } from './cases.ts'
import { SagaCoverageCounter, type SagaStepCoverage } from './coverage.ts'
import { type DeclaredStep, listDeclaredSteps, withoutIndexes } from '../../checks/saga-steps.ts'
import { checkStuckReason, type SagaProblem } from './history.ts'
import { ObservedSaga, type SagaRunContext } from './observed-saga.ts'

const SAGAS_MAX = 16

const PARKED_BY_CRASHES = /^Its process stopped .* needs an operator/

type SagaEvent = Extract<TelemetryEvent, { readonly type: 'saga' }>

/** The parts of a run that the tester uses. */
export interface SagaTesterOptions extends Pick<
  SagaRunContext,
  'scheduler' | 'faults' | 'findDatabases'
> {
  readonly seed: number
  readonly system: System
  readonly previousVersion: System | undefined
  readonly tests: SagaTests
  readonly violate: (check: string, detail: string) => void
}

/** Tests the sagas of one run. */
export class SagaTester implements SimulatedFeature {
  readonly #options: SagaTesterOptions
  readonly #context: SagaRunContext
  readonly #sagas = new Map<string, ObservedSaga>()
  readonly #counts = new Map<string, number>()
  readonly #keys = new Map<string, KeyState>()
  readonly #attempts = new WeakMap<SagaAttempt, CallAttempt>()
  /** The sagas whose histories cannot be checked. */
  readonly #uncheckedSagas: ReadonlySet<string>
  #hasLostCommits = false
  #isFinished = false

  constructor(options: SagaTesterOptions) {
    this.#options = options
    this.#uncheckedSagas = findUncheckedSagas(options.system, options.previousVersion)
    this.#context = {
      ...options,
      coverage: new SagaCoverageCounter(),
      canInject: () => !this.#isFinished,
      report: (saga, problem) => {
        const isReliable = !this.#hasLostCommits && !this.#uncheckedSagas.has(saga.identity.name)
        if (isReliable) this.#report(saga, problem)
      },
    }
  }

  get coverage(): readonly SagaStepCoverage[] {
    return this.#context.coverage.report(this.#options.tests.steps.values())
  }

  /** A failover can make a saga or a callee forget a step, so histories no longer prove anything. */
  onFailover(): void {
    this.#hasLostCommits = true
  }

  /** Stops injecting faults and checks the finished sagas. Call it when the system is quiescent. */
  finish(): void {
    this.#isFinished = true
    const sagas = [...this.#sagas.values()].filter(({ isFinished }) => isFinished)
    const failed = sagas.find(({ history }) => history.checkFinished() !== undefined)
    failed?.check(failed.history.checkFinished())
  }

  /** Decides what happens to a request. */
  intercept(routed: RoutedRequest): Interception | undefined {
    if (this.#options.tests.steps.size === 0) return undefined
    const { intended, request, from } = routed
    const operation = findOperationByRoute(this.#options.system, intended.service, request)
    if (operation === undefined) return undefined
    const attempt = request.sagaAttempt
    const sentKey = request.headers[header.key] ?? request.withheldHeaders?.[header.key]
    const name = `${intended.service}.${operation.name}`
    const id = sentKey ?? (attempt && `${attempt.saga} ${attempt.id} ${attempt.path}`)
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
    if (event.type === 'saga' && event.change !== 'signal-unmatched') this.#onChange(event)
  }

  #findCallAttempt(
    attempt: SagaAttempt,
    worker: Incarnation,
    operation: string,
  ): CallAttempt | undefined {
    const name = `${worker.process.service}:${attempt.saga}`
    const tested = this.#options.tests.steps.get(`${name}/${withoutIndexes(attempt.path)}`)
    if (tested?.step.kind !== 'call') return undefined
    const { step } = tested
    const expected = attempt.isCompensation ? step.compensation?.operation : step.operation
    // The previous version of a rolling deploy may call another operation in this step.
    if (`${expected?.target}.${expected?.operation.name}` !== operation) return undefined
    const saga = this.#observe(name, attempt.id)
    const isExternal = this.#options.system.external.some((each) => each.name === expected?.target)
    const call =
      this.#attempts.get(attempt) ??
      new CallAttempt({ saga, tested, step, attempt, worker, isExternal })
    this.#attempts.set(attempt, call)
    return call
  }

  #observe(name: string, id: string): ObservedSaga {
    const known = this.#sagas.get(`${name} ${id}`)
    if (known !== undefined) return known
    const ordinal = this.#counts.get(name) ?? 0
    this.#counts.set(name, ordinal + 1)
    const cases = ordinal < SAGAS_MAX ? (this.#options.tests.cases.get(name) ?? []) : []
    const chosen = chooseFaults(cases, this.#options.seed, ordinal)
    const saga = new ObservedSaga({ name, id, ordinal }, chosen, this.#context)
    this.#sagas.set(`${name} ${id}`, saga)
    return saga
  }

  #onChange(event: SagaEvent): void {
    const { change, id, step: path = '', detail = '' } = event
    const name = `${event.service}:${event.saga}`
    // An ID can start again after its retention.
    if (change === 'started' && this.#sagas.get(`${name} ${id}`)?.isFinished === true)
      this.#sagas.delete(`${name} ${id}`)
    const saga = this.#observe(name, id)
    if (change === 'stuck') this.#onStuck(saga, event, detail)
    if (change === 'step-failed') saga.onAttemptFailed(path)
    // A step that has no attempts left is not reported as failed.
    if (change === 'compensating')
      for (const each of saga.lostResponses.keys()) saga.onAttemptFailed(each)
    // A parent can compensate a child that has completed.
    if (change === 'compensating') saga.isFinished = false
    if (change === 'completed' || change === 'compensated') saga.isFinished = true
    if (change === 'compensating' || change === 'compensation-started' || change === 'compensated')
      saga.check(saga.history.onCompensating())
    const tested = this.#options.tests.steps.get(`${name}/${withoutIndexes(path)}`)
    if (tested === undefined) return
    if (change === 'step-started') {
      this.#context.coverage.record(tested, 'attempt')
      saga.history.onStart(path, tested)
    }
    if (change === 'step-completed') saga.history.onCompleted(path)
    if (change === 'step-compensated') this.#context.coverage.record(tested, 'compensation')
    if (tested.step.kind === 'local') onLocalStep(saga, tested, event)
  }

  #onStuck(saga: ObservedSaga, event: SagaEvent, reason: string): void {
    if (PARKED_BY_CRASHES.test(reason) && saga.retryAfterCrashes(event.service, event.saga)) return
    this.#report(saga, checkStuckReason(reason))
  }

  #report({ identity }: ObservedSaga, problem: SagaProblem | undefined): void {
    if (problem === undefined) return
    const { name, id } = identity
    this.#options.violate(`saga ${name} ${problem.check}`, `saga ${id} ${problem.detail}`)
  }
}

/** A local step is reported before its transaction begins and after it has committed. */
function onLocalStep(
  saga: ObservedSaga,
  tested: TestedStep,
  { change, step = '' }: SagaEvent,
): void {
  const worker = currentExecutionContext()
  if (!(worker instanceof Incarnation)) return
  if (change === 'step-started' && saga.tryInject(tested, FAULTS.crashBefore))
    saga.crash(worker, tested, 'crash-before')
  if (change === 'compensation-started' && saga.tryInject(tested, FAULTS.crashBeforeCompensation))
    saga.crash(worker, tested, 'compensation-crash-before')
  if (change === 'step-completed') {
    saga.check(saga.history.onEffect(step))
    if (saga.tryInject(tested, FAULTS.cancel)) saga.cancel(worker, tested)
    if (saga.tryInject(tested, FAULTS.crashAfter)) saga.crash(worker, tested, 'crash-after')
  }
  if (change === 'step-compensated') {
    saga.check(saga.history.onCompensated(step))
    if (saga.tryInject(tested, FAULTS.crashAfterCompensation))
      saga.crash(worker, tested, 'compensation-crash-after')
  }
}

/**
 * Returns the sagas in which the two versions of a rolling deploy have different steps, and those
 * that repeat. A crash can hide the end of a cycle, after which its steps are rightly not compensated.
 */
function findUncheckedSagas(system: System, previous: System = system): ReadonlySet<string> {
  const [now, before] = [listDeclaredSteps(system), listDeclaredSteps(previous)]
  const unchecked = now.filter(
    (step, index) =>
      step.saga.repeatWhile !== undefined || outline(step) !== outline(before[index]),
  )
  return new Set(unchecked.map(({ sagaName }) => sagaName))
}

function outline(declared: DeclaredStep | undefined): string {
  if (declared === undefined) return ''
  const { name, step } = declared
  const undo = step.kind === 'call' ? step.compensation?.operation.operation.name : ''
  return `${name} ${step.kind} ${step.phase} ${undo}`
}
