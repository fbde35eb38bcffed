/**
 * Runs a workflow's function against a journal. The function only asks for steps, and nothing here runs one or
 * does I/O. So the worker and the check of a deploy use the same code.
 *
 * Two kinds of problem stop a run. A mistake is a bug in the function, such as a thrown error or a name that is used
 * twice. A misfit means that this release does not match what the run has stored, for example because a step was
 * renamed. A run with a mistake can still be canceled and compensated, but a run with a misfit cannot.
 *
 * Invariants:
 *   outcomes-replay-in-stored-order: Outcomes reach the function one at a time, in their stored order, by the same code
 *     when they are new and when they are replayed. `Promise.race` therefore has the same winner each time.
 *   suspending-throws-nothing: Nothing is thrown to suspend the function. Its promises are dropped, so no `catch` or
 *     `finally` runs.
 *   near-limit-is-recorded: Only a new outcome can make `w.isNearLimit` true. A replay follows the journal's record
 *     of that, and never its size, so a release with other limits takes the same path.
 *   first-mistake-is-final: The first mistake is final, even if the function catches its error.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { drainMicrotasks, rejectionWatcher, yieldToEventLoop } from '../base/world/promises.ts'
import { toDate } from '../base/world/timestamp.ts'
import { unqualifyId } from '../runtime/tenant-id.ts'
import { describeError, toStoredKey, toStoredText } from '../runtime/background/stored-values.ts'
import type { FailOptions } from '../model/attempt-ending.ts'
import { deepFreeze } from '../model/freeze.ts'
import type { CallableOperation } from '../runtime/calls.ts'
import { jobOperation } from '../model/jobs/job.ts'
import type { JobProgress } from '../model/jobs/work-filter.ts'
import type { Principal } from '../model/principal.ts'
import { Refused } from '../model/refused.ts'
import type { Work } from '../runtime/work.ts'
import { StepFailed } from '../model/workflows/step-failed.ts'
import { stepGroupOf, type Workflow } from '../model/workflows/workflow.ts'
import { currentContext, runInContext, type WorkflowScope } from '../telemetry/context.ts'
import { type Journal, ON_COMPENSATED } from './journal.ts'
import { addPayment } from './payments.ts'
import { EventReader, type PendingEvent } from './pending-events.ts'
import { RunProgress } from './progress.ts'
import { receive, type StoredValue } from './received-values.ts'
import { assertMayWait, TakenEvents } from './repeated-waits.ts'
import {
  type FunctionRequest,
  type Options,
  type Request,
  RequestBuilder,
  type TimerRequest,
} from './requests.ts'
import { checkShape } from './result-shapes.ts'
import { type Decisions, searchDecisions } from './since.ts'
import {
  type Entry,
  hasEnded,
  mayHaveEffect,
  type ReceivedRecord,
  savedOutputOf,
} from './states.ts'
import { eventValue, inputValue, isUnchecked, resultValue } from './value-schemas.ts'
import type { StoredEvent } from './send-event.ts'
import { decodeResult, describeProblem, workflowValues } from './values.ts'
import { refusingSurplus } from '../model/surplus-arguments.ts'

/** What a function runs with, besides its journal. */
export interface ReplaySource {
  readonly work: Work
  readonly workflow: Workflow
  /** The ID with its tenant. */
  readonly runId: string
  readonly principal: Principal | undefined
  /** Set if a schedule has started the run. */
  readonly slotMs?: number | null | undefined
  /** Empty if the run has none. */
  readonly tenant: string
  readonly input: string | null
  readonly version: number
  /** Receives what the function reports. The check of a deploy has none. */
  readonly progress?: RunProgress | undefined
}

/** How the function has ended. `failed` means that it has not caught the error of the named step. */
export type FunctionOutcome =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'again'; readonly input: unknown }
  | { readonly kind: 'aborted'; readonly code: string }
  | { readonly kind: 'failed'; readonly step: string }

/** The most arguments that each member of `w` takes. */
const STEP_ARGUMENTS = {
  isNearLimit: 0,
  again: 1,
  sleep: 2,
  step: 3,
  transaction: 3,
  wait: 3,
  fanOut: 3,
  call: 4,
  child: 4,
}

/** The empty trace in which the function runs. It needs no real one, because it logs nothing outside its steps. */
const NO_TRACE = { traceId: '', spanId: '', flags: '00', traceBaggage: undefined }

/** The error with which `open-steps.ts` rejects steps. */
export const PRETENDED_FAILURE: Error = new Error(
  'Holdfast has rejected this step in a spare replay, to see whether it is still awaited',
)

/** How often an experiment lets the function catch that error and try something else. */
export const PRETENDED_ROUNDS_MAX = 100

/**
 * After this many ticks without a new step, the function counts as blocked. With no open step, that is a mistake. Every
 * outcome costs `besideSteps` ticks, of which the AI SDK needs one.
 */
const QUIET_TICKS = { besideSteps: 4, alone: 10_000 }

/** A long replay lets the worker renew its leases and serve its other work after this many outcomes. */
const OUTCOMES_PER_YIELD = 1_000

const GUARD_IT =
  'Guard the change with `w.since`, or keep the old code until its runs have ended. ' +
  "After a rollback, keep a withdrawn step as `if (!w.since('withdrawn'))`"

/**
 * Passes the function's unhandled rejections to `#onUnhandled`, so that they do not end the process. Every
 * process that claims the run or checks it at startup would replay the same rejection, and crash too.
 */
const watchRejections = rejectionWatcher((error) =>
  error === PRETENDED_FAILURE ? () => false : currentContext()?.workflowScope?.onUnhandled,
)

/** The promise of a step, which notices whether the function uses it. */
export class StepPromise {
  readonly name: string
  /** How often the function has awaited it. */
  uses = 0
  /** It does not settle for later uses, so that a loop which catches a pretended failure comes to an end. */
  usesMax: number = Infinity
  readonly outcome: PromiseWithResolvers<unknown> = Promise.withResolvers()

  constructor(name: string) {
    this.name = name
  }

  /** The function may await the step later, so the rejection must not count as unhandled now. */
  reject(reason: Error): void {
    this.outcome.promise.catch(() => {})
    this.outcome.reject(reason)
  }

  // oxlint-disable-next-line unicorn/no-thenable -- `await` bypasses the `then` of a real promise.
  then(...callbacks: Parameters<Promise<unknown>['then']>): Promise<unknown> {
    if ((this.uses += 1) > this.usesMax) return new Promise(() => {})
    return this.outcome.promise.then(...callbacks)
  }

  catch(callback: (error: unknown) => unknown): Promise<unknown> {
    return this.then(undefined, callback)
  }

  finally(callback: () => void): Promise<unknown> {
    return this.then((value) => value).finally(callback)
  }
}

/** One execution of the function, from its start. */
export class Replay {
  /** Every step that the function has asked for, in order. */
  readonly requests: Map<string, Request> = new Map()
  /** What `since` has returned, by the name of its entry. */
  readonly decisions: Map<string, boolean> = new Map()
  /** For each step, the one after whose outcome the function has asked for it. */
  readonly causes: Map<string, string | undefined> = new Map()
  ending: FunctionOutcome | undefined
  /** How this release differs from the journal, if it does. The release then cannot even compensate the run. */
  misfit: string | undefined
  /** What the function has thrown, if that is its mistake. */
  thrown: unknown
  /** True if a step has failed while the function may have been waiting for another, or had ended. */
  hasConcurrentFailure = false
  /** True if the function has awaited something that is not a step. Each replay may then repeat an effect. */
  hasStrayAwait = false
  readonly scope: WorkflowScope = {
    step: undefined,
    onUnhandled: (error) => this.#onUnhandled(error),
  }
  readonly events: EventReader
  readonly taken: TakenEvents
  /** The `paidAtMs` of the outcomes that the function has received (`payments.ts`). */
  paidAtMs: number | undefined
  /** The steps whose failures it has received, and that had no compensation when they failed, but have one now. */
  readonly gainedCompensations: string[] = []
  #source: ReplaySource
  #inputRecord: ReceivedRecord | undefined
  /** The records of results that the journal does not have yet, by the name of the step. */
  readonly #newRecords = new Map<string, ReceivedRecord | undefined>()
  /** The steps among those whose results have no schema (`result-shapes.ts`). */
  readonly #newShapes = new Set<string>()
  /** The entries that record where `since` has returned true, and that the journal may not have yet. */
  readonly #newChanges: string[] = []
  readonly #open = new Map<string, Request>()
  readonly #promises = new Map<string, StepPromise>()
  readonly #unreached: Map<string, Entry>
  /** The decisions of `since` that the journal has recorded, or that the search is trying. */
  readonly #given: Decisions
  /** The latest decision that the search has given, by the name of its change up to the colon. */
  readonly #givenByGroup = new Map<string, boolean>()
  /** The step of each error that `deliver` has thrown into the function. */
  readonly #failedSteps = new Map<unknown, string>()
  readonly #hasPassedPivot: boolean
  /** What `w.again` has returned. The function must await it, so that it goes no further. */
  #againPromise: StepPromise | undefined
  /** True from the start or a delivery until the function waits again. Only then may it ask for steps. */
  #isRunning = true
  /** True until the function has received every outcome that an earlier execution has saved. */
  #isReplaying: boolean
  /** True once `pretend` has been called. */
  #isPretending = false
  /** True once the planner has said so with an outcome. */
  #isNearLimit = false
  /** The step after whose outcome `w.isNearLimit` is true (near-limit-is-recorded). */
  #nearLimitAfter: string | undefined
  #hasAskedForLimit = false
  /** True if a `since` has returned false, so the function has changed since the cycle began. */
  #hasSkippedChange = false

  private constructor(source: ReplaySource, journal: Journal, given: Decisions) {
    this.#source = source
    this.#isReplaying = journal.size > 0
    this.events = new EventReader(source.workflow)
    this.taken = new TakenEvents(journal.header.takenTypes)
    this.#inputRecord = journal.header.received
    this.#unreached = new Map(journal.entries.map((each) => [each.name, each]))
    this.#unreached.delete(ON_COMPENSATED)
    const recorded = journal.entries.filter(({ kind }) => kind === 'since')
    for (const { name } of recorded) this.#unreached.delete(name)
    this.#given = new Map([...recorded.map(({ name }) => [name, true] as const), ...given])
    for (const [name, decision] of given)
      if (name.includes(':')) this.#givenByGroup.set(stepGroupOf(name), decision)
    this.#hasPassedPivot = journal.phase.state === 'committed'
  }

  /** Runs the function until it has received every outcome that it received before. It never rejects. */
  static of(source: ReplaySource, journal: Journal): Promise<Replay> {
    return searchDecisions((given) => Replay.#withDecisions(source, journal, given), journal.size)
  }

  static async #withDecisions(
    source: ReplaySource,
    journal: Journal,
    given: Decisions,
  ): Promise<Replay> {
    const replay = new Replay(source, journal, given)
    try {
      replay.#start(await replay.readInput())
    } catch (error) {
      return Object.assign(replay, { misfit: describeProblem(error) })
    }
    await replay.#runUntilBlocked()
    for (const [index, entry] of journal.delivered.entries()) {
      if (replay.problem !== undefined || !replay.#open.has(entry.name)) break
      await replay.deliver(entry, journal)
      if ((index + 1) % OUTCOMES_PER_YIELD === 0) await yieldToEventLoop()
    }
    replay.#isReplaying = false
    const missed = replay.unreached.toSorted((a, b) => a.position - b.position)[0]
    const [instead] = replay.#open.keys()
    if (missed !== undefined)
      replay.misfit ??=
        replay.scope.mistake ??
        `The run has the step '${missed.name}', but the function ` +
          `${instead === undefined ? 'ends' : `asks for '${instead}'`} before it. ${GUARD_IT}`
    return replay
  }

  /**
   * True while the function may be at a line that an earlier execution has passed. After a rewind, that matters only
   * until it has reached every step whose outcome or effect remains.
   */
  get #isPast(): boolean {
    if (this.#isReplaying) return true
    return [...this.#unreached.values()].some((each) => hasEnded(each.step) || mayHaveEffect(each))
  }

  /** How many reserves the function may use (full-runs-can-be-rescued in `journal-size.ts`). */
  get reserves(): number {
    return Number(this.#hasAskedForLimit) + Number(this.#hasSkippedChange)
  }

  /** Why the run cannot go forward. */
  get problem(): string | undefined {
    return this.misfit ?? this.scope.mistake
  }

  /** The requests whose outcomes the function has not received. */
  get open(): readonly Request[] {
    return [...this.#open.values()]
  }

  /** The steps whose failures the function has received, in that order. */
  get failedSteps(): readonly string[] {
    return [...this.#failedSteps.values()]
  }

  /** True if the function has awaited an open or failed step or a sleep, or has passed it on to something that does. */
  isAwaited(name: string): boolean {
    return (this.#promises.get(name)?.uses ?? 0) > 0
  }

  /** Returns the failed steps that an error stands for: directly, as its `cause`, or among its `errors`. */
  stepsBehind(error: unknown): readonly string[] {
    const errors = new Set([error])
    for (const each of errors) {
      const { cause, errors: parts }: { cause?: unknown; errors?: unknown } = Object(each)
      for (const part of [cause, parts].flat()) errors.add(part)
    }
    return [...this.#failedSteps].flatMap(([each, name]) => (errors.has(each) ? name : []))
  }

  /** The entries that the function should have asked for, but has not. */
  get unreached(): readonly Entry[] {
    return [...this.#unreached.values()].filter(({ delivery }) => delivery.state !== 'detached')
  }

  /** The positions of the steps that the function has not asked for, including detached ones, in order. */
  get unreachedPositions(): readonly number[] {
    return [...this.#unreached.values()].map(({ position }) => position).toSorted((a, b) => a - b)
  }

  /** Returns the names of the entries that record where `since` has returned true, each only once. */
  takeChanges(): readonly string[] {
    return this.#newChanges.splice(0)
  }

  /** Reports a mistake if the run holds an event that this release cannot read or match, or a wait lacks `match`. */
  async checkEvents(events: readonly PendingEvent[], journal: Journal): Promise<void> {
    try {
      const open = this.ending === undefined ? this.open : []
      await this.events.check(events, open, journal)
      assertMayWait(open, this.taken, journal)
    } catch (error) {
      this.reportMistake(describeProblem(error))
    }
  }

  /**
   * Records the values that the function has received (`received-values.ts`). That needs no save of its own, because
   * every effect follows a save, or commits with one.
   */
  recordValues(journal: Journal): void {
    if (this.misfit !== undefined) return
    // A wrong value may be the cause of the problem, so a corrected schema must still be able to replace it.
    const isSound = journal.failure !== undefined || this.problem === undefined
    const { isChanged, header } = journal
    if (isSound && header.received !== this.#inputRecord)
      journal.setHeader({ received: this.#inputRecord })
    if (this.#nearLimitAfter !== undefined && header.nearLimitAfter !== this.#nearLimitAfter)
      journal.setHeader({ nearLimitAfter: this.#nearLimitAfter })
    for (const [name, received] of this.#newRecords) {
      if (!isSound && !this.#newShapes.has(name)) continue
      const entry = journal.get(name)
      if (entry !== undefined) journal.set(entry, { received })
      this.#newRecords.delete(name)
    }
    journal.isChanged = isChanged
  }

  /** Connects a function that outlives an attempt of its run to the current attempt, or to none. */
  reportProgressTo(progress: RunProgress | undefined): void {
    this.#source = { ...this.#source, progress }
  }

  reportMistake(mistake: string): void {
    this.scope.mistake ??= mistake
  }

  /**
   * Gives the function the outcome of an open step, and lets it run until it waits again
   * (outcomes-replay-in-stored-order). Only the planner passes `isNearLimit` (near-limit-is-recorded).
   */
  async deliver(entry: Entry, { header }: Journal, isNearLimit = false): Promise<void> {
    const { name, step, target = name } = entry
    const failure = step.state === 'failed' ? step.failure : undefined
    const promise = this.#promises.get(name)
    let value: unknown
    try {
      if (failure === undefined) value = await this.outputOf(entry)
    } catch (error) {
      this.misfit ??= `Step '${name}': ${describeProblem(error)}`
      return
    }
    this.#noteOutcome(entry, value)
    this.#isNearLimit ||= isNearLimit
    if (header.nearLimitAfter === name) this.#nearLimitAfter ??= name
    this.#open.delete(name)
    this.scope.lastOutcome = name
    this.#isRunning = true
    if (failure === undefined) promise?.outcome.resolve(value)
    else {
      const error =
        failure.reason === 'refused'
          ? new Refused(target, failure.code ?? '', decodeResult(failure.data))
          : new StepFailed(
              name,
              failure.code ?? 'HF_HANDLER_FAILED',
              failure.message,
              failure.isOutcomeUnknown,
            )
      this.#failedSteps.set(error, name)
      this.hasConcurrentFailure ||= this.#open.size > 0 || this.ending !== undefined
      promise?.reject(error)
    }
    await this.#runUntilBlocked()
  }

  /** Keeps what later plans need to know about an outcome, so that they need not read its entry. */
  #noteOutcome(entry: Entry, value: unknown): void {
    const { name, kind, step, compensation } = entry
    const request = this.requests.get(name)
    if (request === undefined) return
    this.paidAtMs = addPayment(this.paidAtMs, request, entry)
    if (kind === 'wait' && value !== undefined) this.taken.onEvent(name, Object(value).type)
    if (step.state === 'failed' && compensation === undefined && request.compensation !== undefined)
      this.gainedCompensations.push(name)
    // The promise would keep a result in memory that the function has dropped.
    if (step.state === 'succeeded' && kind !== 'sleep') this.#promises.delete(name)
  }

  /**
   * Ends open steps with an error, or else with `undefined`, and returns the steps that the function asks for next.
   * The replay then no longer matches its journal, so this is only for the experiments of `open-steps.ts`.
   */
  async pretend(names: readonly string[], error?: Error): Promise<readonly string[]> {
    const known = this.requests.size
    this.#isPretending = true
    this.#isRunning = true
    for (const promise of names.flatMap((name) => this.#promises.get(name) ?? [])) {
      promise.usesMax = promise.uses + PRETENDED_ROUNDS_MAX
      if (error === undefined) promise.outcome.resolve(undefined)
      else promise.reject(error)
    }
    await drainMicrotasks()
    return [...this.requests.keys()].slice(known)
  }

  /** Returns a new copy of a step's result. @throws if this release's schema does not accept it. */
  async outputOf(entry: Entry): Promise<unknown> {
    const output = savedOutputOf(entry)
    const request = this.requests.get(entry.name)
    if (request?.kind === 'wait' && output) {
      const event: StoredEvent = JSON.parse(output)
      const payload = await this.#receive(entry, eventValue(this.#source.workflow, event))
      return { type: event.type, payload }
    }
    if (request === undefined) return decodeResult(output)
    const stored = resultValue(request, entry)
    const value = stored === undefined ? decodeResult(output) : await this.#receive(entry, stored)
    if (output !== undefined && isUnchecked(request, stored))
      this.#checkShape(entry, request, output, value)
    return value
  }

  #checkShape({ name, received }: Entry, request: Request, text: string, value: unknown): void {
    const known = this.#newRecords.get(name) ?? received
    const record = checkShape({ workflow: this.#source.workflow, request, text, value }, known)
    if (record === known) return
    this.#newRecords.set(name, record)
    this.#newShapes.add(name)
  }

  async #receive({ name, received }: Entry, stored: StoredValue): Promise<unknown> {
    const { value, record } = await receive(stored, this.#newRecords.get(name) ?? received)
    if (record !== received) this.#newRecords.set(name, record)
    return value
  }

  /** Returns a new copy of the input of the run's cycle. @throws HF_WORKFLOW_INVALID */
  async readInput(): Promise<unknown> {
    const { workflow, input, version } = this.#source
    const { value, record } = await receive(inputValue(workflow, input, version), this.#inputRecord)
    this.#inputRecord = record
    return value
  }

  #start(input: unknown): void {
    const { work, workflow, principal } = this.#source
    const operation = jobOperation(work.name, workflow.job)
    const context = { trace: NO_TRACE, deadline: undefined, operation, principal }
    // The function was declared for these steps and this input.
    const run = async (): Promise<unknown> => workflow.run?.(this.#steps() as never, input as never)
    runInContext({ ...context, workflowScope: this.scope }, run).then(
      (value) => (this.ending ??= { kind: 'returned', value }),
      (error: unknown) => this.#onThrown(error),
    )
  }

  #onThrown(error: unknown): void {
    const step = this.stepsBehind(error).at(-1)
    if (step !== undefined) this.ending ??= { kind: 'failed', step }
    if (this.ending !== undefined || this.problem !== undefined) return
    this.thrown = error
    this.reportMistake(
      `The function threw ${describeError(error)}. Fix it and deploy. ` +
        'To fail the run on purpose, call `w.abort(code)`',
    )
  }

  /**
   * Handles the rejection of a promise that the function has not awaited, such as that of an async helper.
   * Returns true if it has reported a mistake.
   *
   * The error of a failed step is not a mistake, because the function may await the helper later. Any other
   * error is one, even if the function has continued past the helper.
   */
  #onUnhandled(error: unknown): boolean {
    if (this.stepsBehind(error).length > 0 || this.ending?.kind === 'aborted') return false
    if (this.problem !== undefined) return false
    this.reportMistake(`A helper that the function has not awaited threw ${describeError(error)}`)
    return true
  }

  /** Lets the function run until it ends or waits, and checks that it waits for its steps and nothing else. */
  async #runUntilBlocked(): Promise<void> {
    watchRejections()
    await drainMicrotasks()
    await this.#drainTicks()
    this.#isRunning = false
    if (this.#againPromise?.uses === 0 && this.ending?.kind !== 'aborted')
      this.reportMistake('`again` is not awaited. Write `return w.again(input)`')
    if (this.ending !== undefined || this.#open.size > 0) return
    this.hasStrayAwait ||= this.problem === undefined
    this.reportMistake(
      `The function awaits something that is not a step, ${describePosition(this.scope)}. Move that into \`w.step\``,
    )
  }

  /**
   * Gives the function more rounds of `process.nextTick`, which web streams such as those of the
   * AI SDK need. Node.js cannot say whether any are pending without letting I/O run, so their number is bounded.
   */
  async #drainTicks(): Promise<void> {
    for (let quiet = 0; this.ending === undefined && this.problem === undefined; quiet += 1) {
      if (quiet >= (this.#open.size > 0 ? QUIET_TICKS.besideSteps : QUIET_TICKS.alone)) return
      const known = this.requests.size
      await drainMicrotasks()
      if (this.requests.size > known) quiet = 0
    }
  }

  /** Notes a mistake in the function or in the step that is running, and throws. */
  #reject(mistake: string): never {
    const scope = currentContext()?.workflowScope ?? this.scope
    scope.mistake ??= toStoredText(mistake)
    throw workflowValues.invalidValue(mistake)
  }

  #assertInFunction(subject: string): void {
    const outer = currentContext()?.workflowScope?.step
    if (outer !== undefined)
      this.#reject(`${subject} is inside step '${outer}'. Steps cannot be nested, so move it out`)
    if (!this.#isRunning)
      this.reportMistake(
        `${subject} follows an \`await\` of something that is not a step. Move that into \`w.step\``,
      )
  }

  /** Registers a step that the function asks for, and compares it with the journal's entry of that name. */
  #request(given: string, build: (name: string) => Request): StepPromise {
    // A name can include a part of the input, so it is converted to text that PostgreSQL can store. `build`
    // rejects a name that is not a string.
    const name = typeof given === 'string' ? toStoredKey(given) : given
    const subject = `Step '${name}'`
    this.#assertInFunction(subject)
    if (this.requests.has(name) || this.decisions.has(name) || name === ON_COMPENSATED)
      this.#reject(`${subject} is used twice. Give each its own name, such as \`${name}:\${n}\``)
    let request: Request
    try {
      request = build(name)
    } catch (error) {
      this.#reject(`${subject}: ${describeProblem(error)}`)
    }
    const entry = this.#unreached.get(name)
    const difference = entry && findDifference(entry, request, this.#hasPassedPivot)
    if (difference !== undefined) this.misfit ??= `${subject} ${difference}. ${GUARD_IT}`
    this.#unreached.delete(name)
    const promise = new StepPromise(name)
    this.causes.set(name, this.scope.lastOutcome)
    this.taken.onRequest(request, this.scope.lastOutcome)
    this.requests.set(name, request)
    this.#open.set(name, request)
    this.#promises.set(name, promise)
    this.scope.lastStep = name
    return promise
  }

  /** Returns the object `w` that the function receives. */
  #steps(): object {
    const { work, workflow, runId, principal, tenant, slotMs } = this.#source
    const build = new RequestBuilder(work, workflow)
    const run =
      (kind: FunctionRequest['kind']) =>
      (name: string, body: FunctionRequest['work'], options: Options = {}) =>
        this.#request(name, (stored) => build.function(kind, stored, body, options))
    const steps = {
      id: unqualifyId(runId),
      scheduledAt: typeof slotMs === 'number' ? toDate(slotMs) : undefined,
      tenant: tenant || undefined,
      principal: deepFreeze(principal),
      step: run('step'),
      transaction: run('transaction'),
      call: (name: string, operation: CallableOperation, input: unknown, options: Options = {}) =>
        this.#request(name, (stored) => build.call(stored, operation, input, options)),
      sleep: (name: string, until: TimerRequest['until']) =>
        this.#request(name, (stored) => build.sleep(stored, until)),
      wait: (name: string, types: string | readonly string[], options: Options = {}) =>
        this.#request(name, (stored) => build.wait(stored, types, options)),
      child: (name: string, child: object, input: unknown, options: Options = {}) =>
        this.#request(name, (stored) => build.child(stored, child, input, options)),
      fanOut: (name: string, child: object, options: Options = {}) =>
        this.#request(name, (stored) => build.fanOut(stored, child, options)),
      again: (input: unknown) => this.#again(input),
      progress: (given: JobProgress) => this.#reportProgress(given),
      abort: (code: string, options?: FailOptions) => this.#abort(code, options),
      isNearLimit: () => this.#askForLimit(),
      since: (change: string) => this.#since(change),
    }
    return refusingSurplus('w', steps, STEP_ARGUMENTS, (where, problem) =>
      this.#reject(`\`${where}\`: ${problem}. Remove the surplus`),
    )
  }

  #reportProgress(given: JobProgress): void {
    const { progress = new RunProgress(() => {}) } = this.#source
    if (currentContext()?.workflowScope?.step !== undefined) progress.reportFromStep(given)
    else progress.reportFromFunction(given, this.#isReplaying || this.#isPretending)
  }

  #again(input: unknown): StepPromise {
    this.#assertInFunction('`again`')
    this.ending ??= { kind: 'again', input }
    return (this.#againPromise = new StepPromise('again'))
  }

  /**
   * Implements `w.abort`. Inside a step, it records the code in the step's scope instead of in this replay,
   * because the planner can replace the replay while the step is running.
   */
  #abort(given: unknown, options: FailOptions | undefined): never {
    // A helper that aborts in its `catch` can still have lost, so the experiment has to follow the rejection.
    if (this.#isPretending) throw PRETENDED_FAILURE
    const code = toStoredText(String(given))
    const scope = currentContext()?.workflowScope
    if (scope?.step !== undefined) {
      scope.abortCode ??= code
      scope.isAbortFinal ??= options?.final === true
    } else if (this.problem === undefined) this.ending ??= { kind: 'aborted', code }
    throw new HoldfastError('HF_WORKFLOW_ABORTED', { detail: code })
  }

  #askForLimit(): boolean {
    this.#assertInFunction('`isNearLimit`')
    this.#hasAskedForLimit = true
    if (this.#isNearLimit) this.#nearLimitAfter ??= this.scope.lastOutcome
    return this.#nearLimitAfter !== undefined
  }

  /**
   * Implements `w.since`, which returns true if a change in the function applies to this run.
   *
   * A release that has the change adds an entry when a run first passes the call. If the run has passed this
   * point before and has no such entry, the change does not apply, unless its steps show otherwise (`since.ts`).
   */
  #since(change: string): boolean {
    const name = `since ${workflowValues.checkIdentifier(change, 'the argument of `since`')}`
    this.#assertInFunction(`\`since('${change}')\``)
    const isApplied = this.decisions.get(name) ?? this.#given.get(name) ?? this.#guess(name)
    this.#hasSkippedChange ||= !isApplied
    if (isApplied && !this.decisions.has(name)) this.#newChanges.push(name)
    this.decisions.set(name, isApplied)
    return isApplied
  }

  /** In the search, the later turns of a loop follow the last one that it has decided. */
  #guess(name: string): boolean {
    if (!this.#isPast) return true
    return name.includes(':') && this.#givenByGroup.get(stepGroupOf(name)) === true
  }
}

function describePosition({ lastStep }: WorkflowScope): string {
  return lastStep === undefined ? 'before its first step' : `after step '${lastStep}'`
}

/** Parks the run if its function, and not one of its steps, is using `source`, such as `Date.now()`. */
export function reportUnreplayable(source: string): void {
  const scope = currentContext()?.workflowScope
  if (scope === undefined || scope.step !== undefined) return
  scope.mistake ??=
    `The function uses ${source} ${describePosition(scope)}, which a replay cannot repeat. ` +
    `Move it into a step, as in \`await w.step('name', () => ${source})\``
}

function describe({ kind, target }: Entry | Request): string {
  return `${kind} ${target ?? ''}`.trim()
}

/**
 * Describes how a step differs from its entry, if that is a misfit. Its kind and target must never change.
 * Its `pivot` and `compensate` matter only while the step may still have to be undone.
 */
function findDifference(entry: Entry, request: Request, isCommitted: boolean): string | undefined {
  if (describe(entry) !== describe(request))
    return `was a \`${describe(entry)}\`, and is now a \`${describe(request)}\``
  const isPossible = mayHaveEffect(entry) || entry.step.effect === 'refused'
  if (isCommitted || !isPossible || entry.undo?.state === 'succeeded') return undefined
  if (entry.isPivot !== request.isPivot) return 'has changed whether it is the pivot'
  const isKept = entry.compensation === undefined || entry.compensation === request.compensation
  return isKept ? undefined : 'has lost or changed its `compensate`'
}
