/**
 * Checks the history of one workflow against the guarantees of docs/build/workflows.md.
 *
 * Effects are taken from the responses that callees send, including those that never arrive, so the
 * checks do not rely on what the workflow believes.
 *
 * Invariants:
 *   H1. The checks are conservative. A crash can lose a telemetry event, so a missing event never
 *       fails a check.
 */
import type { DeclaredStep } from '../../checks/workflow-steps.ts'

/** A broken guarantee. `check` follows the workflow's name, and `detail` follows its ID. */
export interface WorkflowProblem {
  readonly check: string
  readonly detail: string
}

/** What is known about a step, or about one iteration of it. Times are sequence numbers. */
interface StepHistory {
  readonly path: string
  readonly declared: DeclaredStep
  readonly startedAt: number
  completedAt: number
  hasEffect: boolean
  isCompensated: boolean
}

/** The errors that the same call will receive on every attempt, and that no fault can cause. */
const HOPELESS =
  /needs an operator: |\bHF_(?:IDEMPOTENCY_KEY_(?:MISMATCH|INVALID)|CALL_UNDECLARED)\b/

/** Returns a problem if a workflow that is stuck for this reason cannot continue by itself. */
export function checkStuckReason(reason: string): WorkflowProblem | undefined {
  if (!HOPELESS.test(reason)) return undefined
  const advice = /^Step .* needs an operator: \S+ refused: /.test(reason)
    ? '. Nothing is compensated after the pivot, so handle the error with `onRefused` or move the step before the pivot. If the error cannot occur, list the step in `allow.neverRefused`'
    : ''
  return { check: 'ends completed or compensated', detail: `is stuck. ${reason}${advice}` }
}

/** The observed history of one workflow. */
export class WorkflowHistory {
  readonly #steps = new Map<string, StepHistory>()
  #now = 0
  #pivot: string | undefined
  #isCompensating = false

  /** True once the callee has confirmed the compensation of the step. */
  isCompensated(path: string): boolean {
    return this.#steps.get(path)?.isCompensated === true
  }

  onStart(path: string, declared: DeclaredStep): void {
    if (this.#steps.has(path)) return
    const initial = { completedAt: Infinity, hasEffect: false, isCompensated: false }
    this.#steps.set(path, { path, declared, startedAt: ++this.#now, ...initial })
  }

  /** The workflow has recorded the step's success. */
  onCompleted(path: string): void {
    const step = this.#steps.get(path)
    if (step !== undefined) step.completedAt = ++this.#now
  }

  /** A callee has confirmed a command, or a local step has committed. */
  onEffect(path: string): WorkflowProblem | undefined {
    const step = this.#steps.get(path)
    if (step === undefined) return undefined
    step.hasEffect = true
    if (step.declared.step.phase === 'pivot') this.#pivot = path
    return this.#checkPivot()
  }

  /** The workflow has decided to compensate, or has started a compensation. */
  onCompensating(): WorkflowProblem | undefined {
    this.#isCompensating = true
    return this.#checkPivot()
  }

  /** A callee has confirmed a compensation, or a local compensation has committed. */
  onCompensated(path: string): WorkflowProblem | undefined {
    const step = this.#steps.get(path)
    if (step === undefined || step.isCompensated) return undefined
    step.isCompensated = true
    const later = this.#listUncompensated().find(({ startedAt }) => startedAt > step.completedAt)
    return (
      later && {
        check: 'compensates its steps in reverse order',
        detail: `compensated '${path}' before the later step '${later.path}'`,
      }
    )
  }

  /** Call it once the workflow has finished and no request is in flight. */
  checkFinished(): WorkflowProblem | undefined {
    const [step] = this.#isCompensating ? this.#listUncompensated() : []
    return (
      step && {
        check: 'compensates every call that took effect',
        detail: `was compensated, but its call '${step.path}' took effect and was not undone`,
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
      ({ declared: { step }, hasEffect, isCompensated }) =>
        step.kind === 'call' && step.compensation !== undefined && hasEffect && !isCompensated,
    )
  }
}
