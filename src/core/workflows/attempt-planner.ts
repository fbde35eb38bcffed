/**
 * Plans the next attempt of a step or of its compensation, once `planner.ts` has chosen that step. It does no I/O.
 * The invariants that it cites are in that file.
 */
import { TRANSACTION_MS } from '../jobs/fenced-commit.ts'
import { assert } from '../base/errors/assert.ts'
import { unqualifyId } from '../runtime/tenant-id.ts'
import type { CallableOperation } from '../runtime/calls.ts'
import { type Journal, ON_COMPENSATED } from './journal.ts'
import { assertRoomFor } from './journal-size.ts'
import { type Action, halt, withAttempts } from './outcomes.ts'
import { type Circumstances, countUnder, isTransactional, quotaOf } from './plan.ts'
import type { Replay } from './replay.ts'
import type { CallRequest, FunctionRequest, Request } from './requests.ts'
import {
  type Attempts,
  type Entry,
  hasEnded,
  isInFlight,
  mayHaveEffect,
  needsOutcome,
  NEW_TASK,
  savedOutputOf,
  type StepIdentity,
  type StoredFailure,
  taskOf,
} from './states.ts'
import { KEY_EXPIRED, keyExpiryMs } from '../queue/unanswered.ts'
import { unansweredSince } from './unknown-outcomes.ts'
import { decodeResult, describeProblem, workflowValues } from './values.ts'
import type { Quota } from '../model/work-queue.ts'

/** The part of the planner that an attempt depends on. */
interface PlannerState {
  readonly replay: Replay
  hasDueWork: boolean
  isDue(atMs: number): boolean
}

/** Collects the attempts of one plan. */
export class AttemptPlanner {
  readonly actions: Action[] = []
  readonly wanted: Quota[] = []
  startByMs: number = Infinity
  readonly #journal: Journal
  readonly #circumstances: Circumstances
  readonly #planner: PlannerState

  constructor(journal: Journal, circumstances: Circumstances, planner: PlannerState) {
    this.#journal = journal
    this.#circumstances = circumstances
    this.#planner = planner
  }

  /** Plans the next attempt of a step, if one may start now. */
  async start(request: Request): Promise<void> {
    const known = this.#journal.get(request.name)
    if ((known !== undefined && !needsOutcome(known)) || !this.#mayAttempt(request, known)) return
    let entry = known ?? this.create(request)
    // The entry is fixed once the step may have had an effect, or was refused. Until then it is rebuilt for
    // each attempt, so that a corrected release can still change the step.
    if (known?.step.effect === 'none') {
      const { step, generation, children } = known
      // A step that a repair has reopened begins now.
      const startedAtMs =
        step.state === 'ready' ? this.#circumstances.now.earliestMs : known.startedAtMs
      entry = { ...this.create(request), step, generation, startedAtMs, children }
    }
    let sent: Partial<Attempts> | undefined = {}
    if (request.kind === 'call')
      sent = await this.#prepareCall(
        request,
        entry,
        entry.step,
        request.operation,
        () => request.input,
      )
    if (request.kind === 'step') sent = this.#prepareStep(request, entry)
    if (sent !== undefined)
      this.#add({ request, entry: withAttempts(entry, sent), isCompensation: false })
  }

  /** Plans the next attempt to compensate a step, if one may start now. */
  async undo(before: Entry): Promise<void> {
    const request = this.#planner.replay.requests.get(before.name)
    assert(request !== undefined, 'a release that fits has reached every entry')
    if (isInFlight(before)) return
    const entry = before.undo === undefined ? this.#beginUndo(before) : before
    if (!this.#mayAttempt(request, entry)) return
    const hasOutput = savedOutputOf(entry) !== undefined && entry.children === undefined
    const output = hasOutput
      ? await this.checked(request, () => this.#planner.replay.outputOf(entry))
      : undefined
    if (request.kind !== 'call' || request.compensate === undefined) {
      const sent = request.kind === 'step' ? this.#prepareStep(request, entry) : {}
      if (sent !== undefined)
        this.#add({ request, entry: withAttempts(entry, sent), isCompensation: true, output })
      return
    }
    const { call, input } = request.compensate
    // A compensation that the callee declares has no `input`. It finds the call by its idempotency key, so it
    // can be sent whatever became of the call. Any other compensation cannot stop a call that arrives late.
    // If the outcome is unknown, the call itself is therefore repeated first.
    if (input === undefined || !hasOutput) {
      if (
        await this.#prepareCall(request, entry, entry.step, request.operation, () => request.input)
      )
        this.#add({ request, entry, isCompensation: input === undefined })
      return
    }
    // The function was declared for this operation's output.
    const sent = await this.#prepareCall(request, entry, taskOf(entry), call, () =>
      input({ output } as never),
    )
    if (sent !== undefined)
      this.#add({ request, entry: withAttempts(entry, sent), isCompensation: true })
  }

  /**
   * Plans `onCompensated` as a transaction. Returns false if it has already run, or the workflow has none. It stands
   * for the whole run, so it does not run either if an earlier cycle has passed a pivot
   * (possible-pivot-prevents-compensation).
   */
  startOnCompensated(failure: StoredFailure): boolean {
    const { source } = this.#circumstances
    const { onCompensated, job } = source.workflow
    const known = this.#journal.get(ON_COMPENSATED)
    if (
      onCompensated === undefined ||
      this.#journal.header.hasEarlierPivot ||
      hasEnded(known?.step)
    )
      return false
    const work = async (context: object): Promise<void> => {
      const own = {
        id: unqualifyId(source.runId),
        input: await this.#planner.replay.readInput(),
        failure: { ...failure, data: decodeResult(failure.data) },
      }
      // The function was declared for this workflow's input, contract and database.
      await onCompensated({ ...context, ...own } as never)
    }
    const request = {
      name: ON_COMPENSATED,
      kind: 'transaction',
      work,
      retry: job.retry,
      timeoutMs: TRANSACTION_MS.default,
    } as const
    if (this.#mayAttempt(request, known))
      this.#add({ request, entry: known ?? this.create(request), isCompensation: false })
    return true
  }

  /**
   * True if a step has a compensation that still has to run (effects-are-compensated-in-reverse,
   * business-errors-are-compensated-too).
   */
  needsUndo(entry: Entry): boolean {
    const request = this.#planner.replay.requests.get(entry.name)
    const { step, undo, children } = entry
    if (request?.compensation === undefined) return false
    if (undo !== undefined) return !hasEnded(undo)
    if (children?.pivot !== undefined && this.#journal.failure === undefined) return false
    if (request.kind !== 'call') return mayHaveEffect(entry)
    if (request.compensate?.input === undefined)
      return mayHaveEffect(entry) || step.effect === 'refused'
    // This compensation needs the call's output, so `undo` repeats a call whose outcome is unknown. If an
    // operator has recorded that the call failed, repeating it would overrule that decision.
    return mayHaveEffect(entry) && !(step.state === 'failed' && step.isAssumed)
  }

  /** True if a step has to look at its children, because one may have ended. */
  hasNewsOfChildren(entry: Entry): boolean {
    const { inbox, quietSteps } = this.#circumstances
    const task = taskOf(entry)
    return (
      task.state === 'waiting' &&
      task.seenWakes !== inbox.wakes &&
      !quietSteps?.has(entry.children?.key ?? '')
    )
  }

  /** Returns a new entry, without adding it to the journal. @throws HF_WORKFLOW_INVALID if the journal is full. */
  create(request: StepIdentity): Entry {
    const journal = this.#journal
    const { name, kind, target, isPivot, compensation, mayStand } = request
    if (journal.get(name) === undefined && name !== ON_COMPENSATED && kind !== 'since')
      assertRoomFor(name, journal, this.#planner.replay.reserves)
    const startedAtMs = this.#circumstances.now.earliestMs
    return {
      name,
      kind,
      target,
      isPivot,
      compensation,
      mayStand: mayStand || undefined,
      position: journal.nextPosition,
      startedAtMs,
      generation: 0,
      step: NEW_TASK,
      delivery: { state: 'pending' },
    }
  }

  /** Runs `work`, and adds the name of the step to its error. `plan` reports that error as a mistake. */
  checked<T>({ name }: Request, work: () => T): T {
    const rethrow = (cause: unknown): never => {
      throw workflowValues.invalidValue(`Step '${name}': ${describeProblem(cause)}`, { cause })
    }
    try {
      const value = work()
      // The new promise has the type of the one that it replaces.
      return value instanceof Promise ? (value.catch(rethrow) as T) : value
    } catch (cause) {
      return rethrow(cause)
    }
  }

  /** Returns true if this plan can start an attempt of a step or of its compensation. */
  #mayAttempt(request: Request, entry: Entry | undefined): boolean {
    const { mayStart, permits } = this.#circumstances
    const task = entry === undefined ? NEW_TASK : taskOf(entry)
    const isDue =
      task.state === 'ready' ||
      (task.state === 'retrying' && this.#planner.isDue(task.setback.retryAtMs)) ||
      (entry !== undefined && this.hasNewsOfChildren(entry))
    const quota = isDue && mayStart ? quotaOf({ request }) : undefined
    if (quota && countUnder(this.actions, quota) >= (permits?.get(quota.quota)?.count ?? 0)) {
      this.wanted.push(quota)
      return false
    }
    this.#planner.hasDueWork ||= isDue
    return (
      isDue && mayStart && !(isTransactional({ request }) && this.actions.some(isTransactional))
    )
  }

  /** Returns what has to be recorded before the function of a step or its compensation runs, like `#prepareCall`. */
  #prepareStep({ keyRetentionMs }: FunctionRequest, entry: Entry): Partial<Attempts> | undefined {
    const task = taskOf(entry)
    const sentAtMs = unansweredSince(entry, task)
    const inheritedMs = this.#circumstances.source.workflow.job.keyRetentionMs
    let times: Partial<Attempts> | undefined = {}
    if (keyRetentionMs !== undefined) times = this.#useKey(entry, task, keyRetentionMs)
    else if (sentAtMs !== null) times = this.#useKey(entry, { ...task, sentAtMs }, inheritedMs)
    // After a crash, `recordInterruptions` needs the start of this attempt. That of the first one is in the entry.
    else if (entry.undo !== undefined || task.history !== undefined)
      times = { sentAtMs: this.#circumstances.now.earliestMs, keyExpiresAtMs: undefined }
    return times && { ...times, effect: 'possible' }
  }

  /**
   * Returns what has to be recorded before a call is sent (calls-are-recorded-before-sending), or `undefined` if it
   * must not be sent.
   */
  async #prepareCall(
    request: CallRequest,
    entry: Entry,
    earlier: Attempts,
    { operation }: CallableOperation,
    inputOf: () => unknown,
  ): Promise<Partial<Attempts> | undefined> {
    const times =
      operation.kind === 'command' ? this.#useKey(entry, earlier, operation.retentionMs) : {}
    if (earlier.effect !== 'none') return times
    const serialized = await this.checked(request, () =>
      workflowValues.serializeCallInput(operation.input, inputOf(), 'its input'),
    )
    return { ...times, input: serialized.text ?? '' }
  }

  /**
   * Returns when an idempotency key was first used, and when it expires. If it may have expired, another attempt could
   * repeat the effect. It then halts the entry, and returns `undefined` (no-resend-after-key-expiry in
   * `queue/unanswered.ts`).
   */
  #useKey(
    entry: Entry,
    earlier: Attempts,
    retentionMs: number | undefined,
  ): Partial<Attempts> | undefined {
    const { earliestMs, latestMs } = this.#circumstances.now
    const isRepeated = earlier.effect === 'possible'
    // A step that had no `keyRetention` has not recorded when it was sent.
    const sentAtMs = isRepeated ? (earlier.sentAtMs ?? entry.startedAtMs) : earliestMs
    const keyExpiresAtMs = keyExpiryMs(sentAtMs, retentionMs)
    if (!isRepeated || latestMs < keyExpiresAtMs) {
      if (isRepeated) this.startByMs = Math.min(this.startByMs, keyExpiresAtMs)
      return { sentAtMs, keyExpiresAtMs }
    }
    halt(
      this.#journal,
      withAttempts(entry, { keyExpiresAtMs }),
      earliestMs,
      KEY_EXPIRED,
      'HF_OUTCOME_UNKNOWN',
    )
    return undefined
  }

  /**
   * Adds an attempt to the plan, and records it as in flight. A transaction needs no such record, because its
   * effects commit together with its outcome.
   */
  #add(action: Action): void {
    const journal = this.#journal
    const { request, entry, isCompensation } = action
    if (isTransactional(action)) return void this.actions.push(action)
    const { outputEpoch = 0 } = journal.header
    const hasStream = this.#circumstances.source.workflow.output !== undefined
    if (hasStream && request.kind === 'step' && !isCompensation && journal.get(entry.name)) {
      journal.restartedSteps.push(entry.name)
      journal.setHeader({ outputEpoch: outputEpoch + 1 })
    }
    const startsOnlyOnce = request.kind === 'step' && request.retry.maxAttempts === 1
    this.actions.push({
      ...action,
      entry: journal.move(entry, { state: 'running', startsOnlyOnce }),
    })
  }

  #beginUndo(entry: Entry): Entry {
    const stopped = hasEnded(entry.step)
      ? entry
      : this.#journal.move(entry, { state: 'stopped', setback: undefined })
    return this.#journal.set(stopped, { undo: NEW_TASK })
  }
}
