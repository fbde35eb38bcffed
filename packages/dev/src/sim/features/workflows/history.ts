/**
 * Checks the history of one cycle of a run against the guarantees of docs/library/workflows.md.
 *
 * Effects are taken from the responses that callees send, including those that never arrive, so the
 * checks do not rely on what the run believes.
 *
 * Invariants:
 *   missing-telemetry-fails-no-check: The checks are conservative. A crash can lose a telemetry event, so a missing
 *     event never fails a check.
 */
import type { TestedStep, WorkflowEvent } from './cases.ts'

/** A broken guarantee. `check` follows the workflow's name, and `detail` follows the run's ID. */
export interface WorkflowProblem {
  readonly check: string
  readonly detail: string
}

/** What is known about a step. Times are sequence numbers. */
interface StepHistory {
  readonly name: string
  readonly tested: TestedStep
  readonly startedAt: number
  /** The idempotency key of its requests, by operation. */
  readonly keys: Map<string, string>
  completedAt: number
  hasEffect: boolean
  isCompensated: boolean
}

/** The errors that the same call will receive on every attempt, and that no fault can cause. */
const HOPELESS = /\bHF_(?:IDEMPOTENCY_KEY_(?:MISMATCH|INVALID)|CALL_UNDECLARED)\b/

/** Returns a problem if an event shows that its run cannot continue. During a deploy, the other release may continue it. */
export function checkProgress(
  { change, step, code, detail = '' }: WorkflowEvent,
  isDeploying: boolean,
): WorkflowProblem | undefined {
  const check = 'ends completed or compensated'
  if (change === 'step-failed' && HOPELESS.test(detail))
    return { check, detail: `is stuck. Step '${step}' fails on every attempt: ${detail}` }
  // Waiting for an operator is the right end if a fault has left an outcome unknown.
  if (code === 'HF_OUTCOME_UNKNOWN') return undefined
  if (change !== 'parked' || (isDeploying && !detail.includes('needs an operator')))
    return undefined
  const advice = /^Step .* needs an operator: \S+ refused: /.test(detail)
    ? '. Nothing is compensated after the pivot, so catch the error or move the step before the pivot. If the error cannot occur, list the step in `allow.neverRefused`'
    : ''
  return { check, detail: `is stuck. ${detail}${advice}` }
}

/** The observed history of one cycle. */
export class WorkflowHistory {
  readonly #steps = new Map<string, StepHistory>()
  #now = 0
  #pivot: string | undefined
  #isCompensating = false

  get isCompensating(): boolean {
    return this.#isCompensating
  }

  get hasPassedPivot(): boolean {
    return this.#pivot !== undefined
  }

  find(name: string): TestedStep | undefined {
    return this.#steps.get(name)?.tested
  }

  /** True once the callee has confirmed the compensation of the step. */
  isCompensated(name: string): boolean {
    return this.#steps.get(name)?.isCompensated === true
  }

  onStart(name: string, tested: TestedStep): void {
    const initial = { completedAt: Infinity, hasEffect: false, isCompensated: false }
    this.#steps.set(name, { name, tested, keys: new Map(), startedAt: ++this.#now, ...initial })
  }

  /** The run has sent a request for a call or for its compensation. */
  onSent(name: string, operation: string, key: string): WorkflowProblem | undefined {
    const keys = this.#steps.get(name)?.keys
    const first = keys?.get(operation) ?? key
    keys?.set(operation, first)
    if (first === key) return undefined
    return {
      check: 'repeats each call with the same idempotency key',
      detail: `sent ${operation} for '${name}' with the key ${first}, and then with ${key}`,
    }
  }

  /** The run has recorded the step's success. */
  onCompleted(name: string): WorkflowProblem | undefined {
    const step = this.#steps.get(name)
    if (step === undefined) return undefined
    const isRepeated = step.tested.kind === 'transaction' && step.completedAt < Infinity
    step.completedAt = ++this.#now
    if (!isRepeated) return undefined
    return { check: 'commits each transaction once', detail: `committed '${name}' twice` }
  }

  /** A callee has confirmed a command, or a local step has committed. */
  onEffect(name: string): WorkflowProblem | undefined {
    const step = this.#steps.get(name)
    if (step === undefined) return undefined
    step.hasEffect = true
    if (step.tested.isPivot === true) this.#pivot = name
    return this.#checkPivot()
  }

  /** The run has decided to compensate all of its steps. */
  onCompensating(): WorkflowProblem | undefined {
    this.#isCompensating = true
    return this.#checkPivot()
  }

  /** A callee has confirmed a compensation, or a local compensation has committed. */
  onCompensated(name: string): WorkflowProblem | undefined {
    const step = this.#steps.get(name)
    if (step === undefined || step.isCompensated) return undefined
    step.isCompensated = true
    const later = this.#listUncompensated().find(({ startedAt }) => startedAt > step.completedAt)
    return (
      later && {
        check: 'compensates its steps in reverse order',
        detail: `compensated '${name}' before the later step '${later.name}'`,
      }
    )
  }

  /** Call it once the run has finished and no request is in flight. */
  checkFinished(): WorkflowProblem | undefined {
    const [step] = this.#isCompensating ? this.#listUncompensated() : []
    return (
      step && {
        check: 'compensates every call that took effect',
        detail: `was compensated, but its call '${step.name}' took effect and was not undone`,
      }
    )
  }

  #checkPivot(): WorkflowProblem | undefined {
    if (!this.#isCompensating || this.#pivot === undefined) return undefined
    return {
      check: 'compensates nothing after its pivot',
      detail: `compensates although its pivot '${this.#pivot}' took effect`,
    }
  }

  #listUncompensated(): readonly StepHistory[] {
    return [...this.#steps.values()].filter(
      ({ tested: step, hasEffect, isCompensated }) =>
        step.kind === 'call' && step.compensation !== undefined && hasEffect && !isCompensated,
    )
  }
}
