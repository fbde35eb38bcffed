/**
 * What a repair does, as the command line and the console show it before and after they apply it.
 */
import type { FoundRisk } from '../jobs/risks.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'

const CHANGES = {
  retried: 'runs again with the same idempotency key',
  renewed: 'runs again with a new idempotency key',
  resumed: 'runs again',
  timer: 'waits again from its start',
  children: 'waits for its children again',
  kept: 'keeps its result, and does not run',
  'kept-failure': 'stays failed, because a step beside or after it may have replaced it',
  succeeded: 'is recorded as succeeded',
  failed: 'is recorded as failed',
  corrected: 'returns the corrected result',
} as const

/** What a repair does with one step, or with its compensation. */
export interface RepairedStep {
  readonly name: string
  readonly isCompensation: boolean
  readonly change: keyof typeof CHANGES
}

/** What a repair does with a run and its descendants. */
export interface RepairReport {
  readonly steps: readonly RepairedStep[]
  /** The first 20 descendant runs that run again. */
  readonly children: readonly {
    readonly name: string
    readonly id: string
    readonly steps: readonly RepairedStep[]
  }[]
  /** Sentences about the children of each step, and about what the operator should check. */
  readonly notes: readonly string[]
  /** After a preview. A repair that passes it is refused unless it does the same to the same state. */
  readonly revision?: string
  /** After a preview, the risks that `allow` does not name yet. The report assumes that it will. */
  readonly risks?: readonly FoundRisk[]
}

/** Returns a report as lines of text, which are not escaped. */
export function describeRepair({ steps, children, notes }: RepairReport): string[] {
  return [
    ...steps.map(describeStep),
    ...children.flatMap((child) =>
      child.steps.map(
        (step) => `child ${child.name} ${unqualifyId(child.id)}: ${describeStep(step)}`,
      ),
    ),
    ...notes,
  ]
}

function describeStep({ name, isCompensation, change }: RepairedStep): string {
  return `${isCompensation ? 'the compensation of ' : ''}${name} ${CHANGES[change]}`
}
