/**
 * Rates the cases that the simulator forces on the steps of workflows and the commits of jobs.
 */

/** How one case of one step or commit was tested. */
export interface CaseCoverage<Case extends string> {
  readonly case: Case
  /**
   * `not-reached` means that no job got there. `not-covered` means that a job or a workflow did, but the
   * case never happened, usually because there were too few seeds.
   */
  readonly status: 'covered' | 'not-covered' | 'not-reached' | 'not-applicable'
  /** How often the case was observed. */
  readonly count: number
  /** Why the case is not forced. */
  readonly reason?: string
}

interface CoverageRow {
  readonly attempts: number
  readonly cases: readonly CaseCoverage<string>[]
}

/** Adds up the same row of two runs. */
export function addRows<Row extends CoverageRow>(one: Row, other: Row): Row {
  const attempts = one.attempts + other.attempts
  const cases = one.cases.map(({ case: name, count, reason }, index) => {
    const added = other.cases[index]
    // A case applies if it does in any run.
    return rateCase(name, {
      attempts,
      count: count + (added?.count ?? 0),
      reason: added?.reason && reason,
    })
  })
  return { ...one, attempts, cases }
}

/** Derives the status of a case. */
export function rateCase<Case extends string>(
  name: Case,
  { attempts, count, reason }: { attempts: number; count: number; reason: string | undefined },
): CaseCoverage<Case> {
  const common = { case: name, count, ...(reason === undefined ? {} : { reason }) }
  if (count > 0) return { ...common, status: 'covered' }
  if (reason !== undefined) return { ...common, status: 'not-applicable' }
  return { ...common, status: attempts === 0 ? 'not-reached' : 'not-covered' }
}
