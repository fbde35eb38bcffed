/**
 * Checks that each operation of the workload produced a result.
 *
 * Invariants hold trivially in a system that rejects every request, so a simulation in which an
 * operation never worked says nothing about that operation. The check applies to all seeds
 * together, because the faults of a single seed may defeat every request.
 */
import type { Violation } from '../checks/violation.ts'
import type { RunOptions } from './options.ts'
import type { SimulationResult } from './results.ts'

/**
 * The HTTP statuses that count as business errors. Other 4xx statuses suggest a malformed workload.
 */
const BUSINESS_ERRORS: ReadonlySet<string> = new Set(['402', '409', '410', '412', '422'])

/**
 * Adds a `no-result` violation to a simulation's result for each operation that never produced a
 * success or a business error. The violations concern all seeds, and are attributed to `seed`.
 */
export function withResultCheck(
  result: SimulationResult,
  options: Omit<RunOptions, 'workload'>,
  seed: number,
): SimulationResult {
  const { onlyFaults, onlyClients, operationsMax, untilMs, plan, allow = {} } = options
  // Skip the check if a run stopped at a violation or was narrowed down, as in shrinking. An
  // operation may then lack a result only because its requests were never sent.
  const isPartial = (onlyFaults ?? onlyClients ?? operationsMax ?? untilMs ?? plan) !== undefined
  if (isPartial || result.seeds === 0 || result.violations.length + result.unconfirmed.length > 0)
    return result
  const violation = (check: string, detail: string): Violation => {
    return { seed, kind: 'no-result', check, detail, atMs: 0, faults: [] }
  }
  const operations = Object.entries(result.outcomes)
  if (operations.length === 0 && allow.emptyWorkload !== true) {
    const detail =
      'it completed none in any seed. Send requests from `workload`, or set `allow.emptyWorkload` if the system only does background work.'
    return { ...result, violations: [violation('the workload sends requests', detail)] }
  }
  const violations = operations
    .filter(
      ([name, counts]) => !Object.keys(counts).some(isResult) && !allow.noResult?.includes(name),
    )
    .map(([name, counts]) => {
      const got = Object.entries(counts).map(([outcome, times]) => `${outcome} ${times}×`)
      const detail = `it never returned a success or a business error, only ${got.join(', ')}. Fix the request or the handler, run more seeds, or list it in \`allow.noResult\`.`
      return violation(`${name} produces a result`, detail)
    })
  return { ...result, violations }
}

function isResult(outcome: string): boolean {
  return /^(?:ok|refused|[23]\d\d)$/.test(outcome) || BUSINESS_ERRORS.has(outcome)
}
