/**
 * What the steps share that delegate their work to jobs or to other sagas (ADR 0089).
 *
 * Such a step is a series of local transactions. Each one looks at the children, starts or cancels
 * some, and commits with the saga's checkpoint. In between, the saga holds no claim.
 *
 * Invariants:
 *   D1. A child exists if and only if its step has recorded it.
 *   D2. The transaction that ends a child increases its parent's `changes`. A step notes that count
 *       before it looks at its children, and looks again when it differs. So no end is missed.
 *   D3. A step is compensated only after all of its children have stopped.
 */
import type { Transaction } from '../../db/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { SagaFailure } from '../../model/index.ts'
import type { JobParent } from '../jobs/index.ts'
import type { Draft, DraftSource } from './draft.ts'
import { markCompensated, settle } from './outcomes.ts'
import type { Action } from './planner.ts'
import type { Children } from './progress.ts'
import type { SagaRuntime } from './runtime.ts'

/** One transaction of a delegating step. */
export interface Delegation<Step> extends Action<Step> {
  readonly serviceContext: ServiceContext
  readonly tx: Transaction
  /** What the handler of a local step would receive. */
  readonly context: object
  readonly source: DraftSource
  readonly children: Children
  /** The step's identity, which its children store. */
  readonly parent: JobParent
  /** The step's idempotency key, from which those of its children are derived. */
  readonly stepKey: string
  readonly sagas: SagaRuntime
}

/** The children of a step that has not begun. */
export const NO_CHILDREN: Children = { active: [], completed: 0, failed: 0 }

/** What the transaction has found. */
export interface Finding {
  readonly outcome: 'waiting' | 'done' | SagaFailure
  readonly children: Children
  /** Returns the changed fields of the state, or the result of `abort`. */
  readonly update?: (draft: Draft) => unknown
}

/** Records a finding. `changes` is the saga's count from before the transaction (D2). */
export async function recordFinding(
  draft: Draft,
  action: Action,
  finding: Finding,
  changes: number,
): Promise<void> {
  const { progress } = draft
  const { outcome, children } = finding
  const record = settle(draft, action)
  const isPivot = action.step.phase === 'pivot'
  delete record.delays
  delete record.failures
  record.mayHaveEffect = true
  record.children = {
    ...children,
    seenChanges: outcome === 'waiting' ? changes : undefined,
    hasFailed: typeof outcome === 'object',
  }
  await draft.applyUpdate(record, finding.update?.(draft))
  if (typeof outcome === 'object') {
    // A pivot that has failed may still have taken effect.
    if (isPivot || action.isCompensation) draft.halt(record, outcome.message, false)
    else draft.fail(record, outcome)
  } else if (outcome === 'waiting') {
    if (isPivot) progress.pivot = 'started'
  } else if (action.isCompensation) markCompensated(draft, record)
  else if (progress.failure === undefined) {
    if (isPivot) progress.pivot = 'passed'
    draft.end(record, 'done')
  } else {
    delete progress.pivot
    draft.end(record, 'failed', 'Aborted the saga')
  }
}
