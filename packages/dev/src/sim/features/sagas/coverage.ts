/**
 * Saga coverage: which cases were observed at each step.
 *
 * Invariants:
 *   V1. A case counts when it happens, not when its fault is injected.
 *   V2. Every call and local step of every declared saga is listed, even if no run reached it.
 */
import type { DeclaredStep } from '../../checks/saga-steps.ts'
import { addRows, type CaseCoverage, rateCase } from '../case-coverage.ts'

/** The cases, in the order in which they are reported. */
export const SAGA_CASES = [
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

/** Something that can happen to a saga step, and that the simulator forces. */
export type SagaCase = (typeof SAGA_CASES)[number]

/** How one case of one step was tested. */
export type SagaCaseCoverage = CaseCoverage<SagaCase>

/** How one call or local step of a saga was tested. */
export interface SagaStepCoverage {
  /** The service and the saga, such as `orders:checkout`. */
  readonly saga: string
  readonly step: string
  /** How often the step was started, including retries. */
  readonly attempts: number
  readonly cases: readonly SagaCaseCoverage[]
}

/** Counts what happens to the steps in one run. */
export class SagaCoverageCounter {
  readonly #counts = new Map<string, number>()

  record({ name }: DeclaredStep, what: SagaCase | 'attempt'): void {
    const key = `${name} ${what}`
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
  }

  report(
    steps: Iterable<DeclaredStep & { readonly exclusions: ReadonlyMap<SagaCase, string> }>,
  ): readonly SagaStepCoverage[] {
    return [...steps].map(({ name, sagaName, step, exclusions }) => {
      const countOf = (what: string): number => this.#counts.get(`${name} ${what}`) ?? 0
      const attempts = countOf('attempt')
      const cases = SAGA_CASES.map((each) =>
        rateCase(each, { attempts, count: countOf(each), reason: exclusions.get(each) }),
      )
      return { saga: sagaName, step: step.name, attempts, cases }
    })
  }
}

/** Adds up the coverage of several runs. */
export function sumSagaCoverage(rows: readonly SagaStepCoverage[]): readonly SagaStepCoverage[] {
  const byStep = Map.groupBy(rows, ({ saga, step }) => `${saga}/${step}`)
  return [...byStep.values()].map((own) => own.reduce(addRows))
}
