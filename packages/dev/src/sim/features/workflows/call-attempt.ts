/**
 * Observes and disturbs the requests of one attempt of a workflow's call or compensating call.
 *
 * The edge may send several requests in one attempt. A fault applies to all of them, so that it
 * reaches the workflow instead of being absorbed by the edge's retries.
 */
import {
  type CallStep,
  readProblem,
  type WorkflowAttempt,
  type WireResponse,
} from 'holdfast/internal'
import type { Interception, RequestControls } from '../../network/interception.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { FAULTS, refuseWith, type TestedStep } from './cases.ts'
import type { ObservedWorkflow } from './observed-workflow.ts'

/** What the run knows about the idempotency key of a request. */
export interface KeyState {
  /** True once any caller has sent the key, so that it may have taken effect. */
  isSent: boolean
  /** The forced business error that every request with the key receives. */
  refusal: WireResponse | undefined
}

/** What an attempt belongs to. */
export interface CallAttemptOptions {
  readonly workflow: ObservedWorkflow
  readonly tested: TestedStep
  readonly step: CallStep
  readonly attempt: WorkflowAttempt
  readonly worker: Incarnation
  readonly isExternal: boolean
}

type Mode = 'deliver' | 'unreachable' | 'crash-before' | 'crash-after' | 'lose-response' | 'hold'

/** One attempt of a call step or of its compensation. */
export class CallAttempt {
  readonly #options: CallAttemptOptions
  #mode: Mode | undefined

  constructor(options: CallAttemptOptions) {
    this.#options = options
  }

  /** Returns the interception for one request of this attempt. */
  intercept(key: KeyState, { isMisrouted }: { readonly isMisrouted: boolean }): Interception {
    const { workflow, attempt } = this.#options
    let isHeld = false
    let isLate = false
    return {
      onSend: (controls) => {
        this.#mode ??= this.#chooseMode(key)
        isHeld = this.#mode === 'hold' && !workflow.heldCalls.has(attempt.path)
        this.#send(controls, key, isHeld)
      },
      onServe: () => {
        isLate = !attempt.isCompensation && workflow.history.isCompensated(attempt.path)
      },
      onResponse: (response) => {
        if (isHeld && isLate)
          workflow.context.coverage.record(this.#options.tested, 'overtaking-compensation')
        if (!isMisrouted && this.#isSuccess(response)) this.#onSuccess(isLate)
        return this.#mode === 'lose-response' ? 'lose' : 'deliver'
      },
      onReceive: (response) => this.#onReceive(response),
    }
  }

  #onReceive(response: WireResponse): void {
    const { workflow, tested, step, attempt } = this.#options
    if (this.#isSuccess(response)) workflow.lostResponses.delete(attempt.path)
    else if (!attempt.isCompensation && isRefusal(step, response))
      workflow.context.coverage.record(tested, 'business-error')
  }

  #chooseMode(key: KeyState): Mode {
    const { workflow, tested, step, attempt, worker } = this.#options
    if (attempt.isCompensation) {
      if (workflow.tryInject(tested, FAULTS.crashBeforeCompensation)) return 'crash-before'
      if (workflow.tryInject(tested, FAULTS.crashAfterCompensation)) return 'crash-after'
      return workflow.tryLoseResponses(tested, FAULTS.loseCompensationResponse, worker)
        ? 'lose-response'
        : 'deliver'
    }
    if (step.phase === 'pivot' && !workflow.hasSentPivot) {
      workflow.hasSentPivot = true
      // A cancellation loses against a pivot that succeeds, so the step before the pivot could
      // otherwise never be compensated.
      if (workflow.cancellation !== undefined) return 'unreachable'
    }
    if (!key.isSent && key.refusal === undefined)
      key.refusal = [...tested.refusals].find(([code]) =>
        workflow.tryInject(tested, refuseWith(code)),
      )?.[1]
    if (workflow.tryInject(tested, FAULTS.cancel)) workflow.cancel(worker, tested)
    if (workflow.tryInject(tested, FAULTS.holdCall)) return 'hold'
    if (workflow.tryInject(tested, FAULTS.crashBefore)) return 'crash-before'
    if (workflow.tryInject(tested, FAULTS.crashAfter)) return 'crash-after'
    return workflow.tryLoseResponses(tested, FAULTS.loseResponse, worker)
      ? 'lose-response'
      : 'deliver'
  }

  #send(controls: RequestControls, key: KeyState, isHeld: boolean): void {
    const { workflow, attempt } = this.#options
    if (key.refusal !== undefined) return controls.respond(key.refusal)
    if (this.#mode === 'crash-before') return this.#crash('crash-before')
    if (this.#mode === 'unreachable') return this.#afterCancellation(controls.refuseConnection)
    key.isSent = true
    if (isHeld) workflow.heldCalls.set(attempt.path, controls.hold())
    else if (this.#mode !== 'hold') this.#afterCancellation(controls.send)
  }

  /** Delays a request until the cancellation has committed, so that the workflow cannot outrun it. */
  #afterCancellation(proceed: () => void): void {
    const { workflow, worker } = this.#options
    if (workflow.cancellation?.by === worker) void workflow.cancellation.done.then(proceed)
    else proceed()
  }

  #crash(when: 'crash-before' | 'crash-after'): void {
    const { workflow, tested, attempt, worker } = this.#options
    workflow.crash(worker, tested, attempt.isCompensation ? `compensation-${when}` : when)
  }

  /** An external service can report a business error with a 2xx status, which proves nothing. */
  #isSuccess({ status }: WireResponse): boolean {
    const { step, attempt } = this.#options
    const { operation } = (attempt.isCompensation && step.compensation?.operation) || step.operation
    const isAmbiguous = Object.values(operation.http?.errorStatus ?? {})
      .flat()
      .includes(status)
    // A compensation that may have succeeded must not be reported as missing.
    return status >= 200 && status < 300 && (!isAmbiguous || attempt.isCompensation)
  }

  #onSuccess(isLate: boolean): void {
    const { workflow, tested, step, attempt, worker, isExternal } = this.#options
    const { path } = attempt
    const covered = attempt.isCompensation ? 'compensation-lost-response' : 'lost-response'
    workflow.lostResponses.set(path, { step: tested, covered, by: worker })
    if (this.#mode === 'crash-after') this.#crash('crash-after')
    if (attempt.isCompensation) {
      workflow.check(workflow.history.onCompensated(path))
      workflow.heldCalls.get(path)?.()
      return
    }
    if (step.operation.operation.kind === 'command') workflow.check(workflow.history.onEffect(path))
    // The idempotency monitor checks Holdfast services. After a `{ call, input }` compensation, a
    // late call rightly receives its stored response.
    if (isLate && isExternal && step.compensation?.input === undefined) {
      workflow.check({
        check: 'has no call that takes effect after its compensation',
        detail: `compensated '${path}', and ${step.operation.target} accepted the late call afterward`,
      })
    }
  }
}

function isRefusal({ operation: { operation } }: CallStep, response: WireResponse): boolean {
  const statuses = Object.values(operation.http?.errorStatus ?? {}).flat()
  return statuses.includes(response.status) || readProblem(response)?.refusal !== undefined
}
