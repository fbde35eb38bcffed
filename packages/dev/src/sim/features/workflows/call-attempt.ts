/**
 * Observes and disturbs the requests of one attempt of a workflow's call or compensating call.
 *
 * The edge may send several requests in one attempt. A fault applies to all of them, so that it
 * reaches the run instead of being absorbed by the edge's retries.
 */
import {
  type EdgeOperation,
  readProblem,
  type WorkflowAttempt,
  type WireResponse,
} from 'holdfast/internal'
import type { Interception, RequestControls } from '../../network/interception.ts'
import type { Incarnation } from '../../kernel/process.ts'
import { FAULTS, refuseWith, type TestedStep } from './cases.ts'
import type { ObservedRun } from './observed-run.ts'

/** What the simulator knows about the idempotency key of a request. */
export interface KeyState {
  readonly id: string
  /** True once any caller has sent the key, so that it may have taken effect. */
  isSent: boolean
  /** The forced business error that every request with the key receives. */
  refusal: WireResponse | undefined
}

/** What an attempt belongs to. */
export interface CallAttemptOptions {
  readonly run: ObservedRun
  readonly step: TestedStep
  /** The operation of the step, or of its compensation. */
  readonly operation: EdgeOperation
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
    const { run, attempt } = this.#options
    const history = run.historyOf(attempt.cycle)
    let isHeld = false
    let isLate = false
    return {
      onSend: (controls) => {
        const { target, operation } = this.#options.operation
        run.check(history.onSent(attempt.step, `${target}.${operation.name}`, key.id))
        this.#mode ??= this.#chooseMode(key)
        isHeld = this.#mode === 'hold' && !run.heldCalls.has(attempt.step)
        this.#send(controls, key, isHeld)
      },
      onServe: () => {
        isLate = !attempt.isCompensation && history.isCompensated(attempt.step)
      },
      onResponse: (response) => {
        if (isHeld && isLate)
          run.context.coverage.record(this.#options.step, 'overtaking-compensation')
        if (!isMisrouted && this.#isSuccess(response)) this.#onSuccess(isLate)
        return this.#mode === 'lose-response' ? 'lose' : 'deliver'
      },
      onReceive: (response) => this.#onReceive(response),
    }
  }

  #onReceive(response: WireResponse): void {
    const { run, step, attempt } = this.#options
    if (this.#isSuccess(response)) run.lostResponses.delete(attempt.step)
    else if (!attempt.isCompensation && isRefusal(this.#options.operation, response))
      run.context.coverage.record(step, 'business-error')
  }

  #chooseMode(key: KeyState): Mode {
    const { run, step, attempt, worker } = this.#options
    if (attempt.isCompensation) {
      if (run.tryInject(step, FAULTS['compensation-crash-before'])) return 'crash-before'
      if (run.tryInject(step, FAULTS['compensation-crash-after'])) return 'crash-after'
      return run.tryLoseResponses(step, FAULTS['compensation-lost-response'], worker)
        ? 'lose-response'
        : 'deliver'
    }
    if (step.isPivot === true && !run.hasSentPivot) {
      run.hasSentPivot = true
      // A cancellation loses against a pivot that succeeds, so a transaction before the pivot could
      // otherwise never be compensated.
      if (run.cancellation?.step.kind === 'transaction') return 'unreachable'
    }
    if (!key.isSent && key.refusal === undefined)
      key.refusal = [...step.refusals].find(([code]) => run.tryInject(step, refuseWith(code)))?.[1]
    run.tryCancel(step, worker)
    if (run.tryInject(step, FAULTS['overtaking-compensation'])) return 'hold'
    if (run.tryInject(step, FAULTS['crash-before'])) return 'crash-before'
    if (run.tryInject(step, FAULTS['crash-after'])) return 'crash-after'
    return run.tryLoseResponses(step, FAULTS['lost-response'], worker) ? 'lose-response' : 'deliver'
  }

  #send(controls: RequestControls, key: KeyState, isHeld: boolean): void {
    const { run, attempt } = this.#options
    if (key.refusal !== undefined) return controls.respond(key.refusal)
    if (this.#mode === 'crash-before') return this.#crash('crash-before')
    if (this.#mode === 'unreachable') return this.#afterCancellation(controls.refuseConnection)
    key.isSent = true
    if (isHeld) run.heldCalls.set(attempt.step, controls.hold())
    else if (this.#mode !== 'hold') this.#afterCancellation(controls.send)
  }

  /** Delays a request until the cancellation has committed, so that the run cannot outrun it. */
  #afterCancellation(proceed: () => void): void {
    const { run, worker } = this.#options
    if (run.cancellation?.by === worker) void run.cancellation.done.then(proceed)
    else proceed()
  }

  #crash(when: 'crash-before' | 'crash-after'): void {
    const { run, step, attempt, worker } = this.#options
    run.crash(step, worker, attempt.isCompensation ? `compensation-${when}` : when)
  }

  /** An external service can report a business error with a 2xx status, which proves nothing. */
  #isSuccess({ status }: WireResponse): boolean {
    const { attempt } = this.#options
    const { operation } = this.#options.operation
    const isAmbiguous = Object.values(operation.http?.errorStatus ?? {})
      .flat()
      .includes(status)
    // A compensation that may have succeeded must not be reported as missing.
    return status >= 200 && status < 300 && (!isAmbiguous || attempt.isCompensation)
  }

  #onSuccess(isLate: boolean): void {
    const { run, step, attempt, operation, worker, isExternal } = this.#options
    const { step: name, cycle } = attempt
    const covered = attempt.isCompensation ? 'compensation-lost-response' : 'lost-response'
    run.lostResponses.set(name, { step, covered, by: worker })
    if (this.#mode === 'crash-after') this.#crash('crash-after')
    if (attempt.isCompensation) {
      run.check(run.historyOf(cycle).onCompensated(name))
      run.heldCalls.get(name)?.()
      return
    }
    if (operation.operation.kind === 'command') run.check(run.historyOf(cycle).onEffect(name))
    // The idempotency monitor checks Holdfast services. After a `{ call, input }` compensation, a
    // late call rightly receives its stored response.
    if (isLate && isExternal && step.hasDeclaredCompensation) {
      run.check({
        check: 'has no call that takes effect after its compensation',
        detail: `compensated '${name}', and ${operation.target} accepted the late call afterward`,
      })
    }
  }
}

function isRefusal({ operation }: EdgeOperation, response: WireResponse): boolean {
  const statuses = Object.values(operation.http?.errorStatus ?? {}).flat()
  return statuses.includes(response.status) || readProblem(response)?.refusal !== undefined
}
