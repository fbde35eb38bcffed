/**
 * Workflow coverage: which cases were observed at each step.
 *
 * Invariants:
 *   V1. A case counts when it happens, not when its fault is injected.
 *   V2. Every call and local step of every declared workflow is listed, even if no run reached it.
 */
import type { DeclaredStep } from '../../checks/workflow-steps.ts'
import { addRows, type CaseCoverage, rateCase } from '../case-coverage.ts'

/** The cases, in the order in which they are reported. */
export const WORKFLOW_CASES = [
  'business-error',
  'lost-response',
  'crash-before',
  'crash-after',
  'compensation',
  'overtaking-compensation',
  'compensation-lost-response',
  'compensation-crash-before',
  'compensation-crash-after',
] as const

/** Something that can happen to a workflow step, and that the simulator forces. */
export type WorkflowCase = (typeof WORKFLOW_CASES)[number]

/** How one case of one step was tested. */
export type WorkflowCaseCoverage = CaseCoverage<WorkflowCase>

/** How one call or local step of a workflow was tested. */
export interface WorkflowStepCoverage {
  /** The service and the workflow, such as `orders:checkout`. */
  readonly workflow: string
  readonly step: string
  /** How often the step was started, including retries. */
  readonly attempts: number
  readonly cases: readonly WorkflowCaseCoverage[]
}

/** Counts what happens to the steps in one run. */
export class WorkflowCoverageCounter {
  readonly #counts = new Map<string, number>()

  record({ name }: DeclaredStep, what: WorkflowCase | 'attempt'): void {
    const key = `${name} ${what}`
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
  }

  report(
    steps: Iterable<DeclaredStep & { readonly exclusions: ReadonlyMap<WorkflowCase, string> }>,
  ): readonly WorkflowStepCoverage[] {
    return [...steps].map(({ name, workflowName, step, exclusions }) => {
      const countOf = (what: string): number => this.#counts.get(`${name} ${what}`) ?? 0
      const attempts = countOf('attempt')
      const cases = WORKFLOW_CASES.map((each) =>
        rateCase(each, { attempts, count: countOf(each), reason: exclusions.get(each) }),
      )
      return { workflow: workflowName, step: step.name, attempts, cases }
    })
  }
}

/** Adds up the coverage of several runs. */
export function sumWorkflowCoverage(
  rows: readonly WorkflowStepCoverage[],
): readonly WorkflowStepCoverage[] {
  const byStep = Map.groupBy(rows, ({ workflow, step }) => `${workflow}/${step}`)
  return [...byStep.values()].map((own) => own.reduce(addRows))
}
