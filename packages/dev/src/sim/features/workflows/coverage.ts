/**
 * Workflow coverage: which cases were observed at each step.
 *
 * Invariants:
 *   cases-count-when-they-happen: A case counts when it happens, not when its fault is injected.
 *   every-workflow-is-listed: Every declared workflow is listed. A step that no run has reached is unknown, and so is
 *     not.
 */
import { addRows, type CaseCoverage, rateCase } from '../case-coverage.ts'
import { type TestedStep, WORKFLOW_CASES, type WorkflowCase } from './cases.ts'

/** How the steps of one group were tested. */
export interface WorkflowStepCoverage {
  /** The step's name up to its first colon. */
  readonly step: string
  /** Such as `call` or `sleep`. */
  readonly kind: string
  /** The number of seeds in which a run reached the step. */
  readonly seeds: number
  /** How often the step was started, including retries. */
  readonly attempts: number
  readonly cases: readonly CaseCoverage<WorkflowCase>[]
}

/** How one workflow was tested. */
export interface WorkflowCoverage {
  /** The service and the workflow, such as `orders:checkout`. */
  readonly workflow: string
  /** The number of seeds. */
  readonly seeds: number
  /** The steps that any run has reached, in the order in which they were first seen. */
  readonly steps: readonly WorkflowStepCoverage[]
}

/** Counts what happens to the steps in one seed. */
export class WorkflowCoverageCounter {
  /** By workflow and group. */
  readonly #steps = new Map<string, Set<TestedStep>>()
  readonly #counts = new Map<string, number>()
  readonly #last = new Set<string>()

  record(step: TestedStep, what: WorkflowCase | 'attempt'): void {
    const name = `${step.workflow}/${step.group}`
    this.#steps.set(name, (this.#steps.get(name) ?? new Set<TestedStep>()).add(step))
    this.#counts.set(`${name} ${what}`, (this.#counts.get(`${name} ${what}`) ?? 0) + 1)
  }

  /** Notes that a step has ended its run. The commit of a transaction then leaves no time for a cancellation. */
  noteLast(step: TestedStep): void {
    if (step.kind === 'transaction') this.#last.add(`${step.workflow}/${step.group}`)
  }

  report(workflow: string): WorkflowCoverage {
    const steps = [...this.#steps].flatMap(([name, [first, ...others]]) => {
      if (first?.workflow !== workflow) return []
      const countOf = (what: string): number => this.#counts.get(`${name} ${what}`) ?? 0
      const [all, attempts] = [[first, ...others], countOf('attempt')]
      const cases = WORKFLOW_CASES.map((each) => {
        const reasons = all.map((step) => this.#explain(step, each))
        const reason = reasons.includes(undefined) ? undefined : reasons[0]
        return rateCase(each, { attempts, count: countOf(each), reason })
      })
      return { step: first.group, kind: first.kind ?? '', seeds: 1, attempts, cases }
    })
    return { workflow, seeds: 1, steps }
  }

  #explain(step: TestedStep, name: WorkflowCase): string | undefined {
    const isTooLate =
      this.#last.has(`${step.workflow}/${step.group}`) && /cancel|compensation/.test(name)
    return step.exclusions.get(name) ?? (isTooLate ? 'the step completes the run' : undefined)
  }
}

/** Adds up the coverage of several seeds. */
export function sumWorkflowCoverage(all: readonly WorkflowCoverage[]): readonly WorkflowCoverage[] {
  return [...Map.groupBy(all, ({ workflow }) => workflow)].map(([workflow, own]) => {
    const rows = Map.groupBy(
      own.flatMap(({ steps }) => steps),
      ({ step }) => step,
    )
    const steps = [...rows.values()].map((each) =>
      each.reduce((one, other) => ({ ...addRows(one, other), seeds: one.seeds + other.seeds })),
    )
    return { workflow, seeds: own.reduce((sum, { seeds }) => sum + seeds, 0), steps }
  })
}
