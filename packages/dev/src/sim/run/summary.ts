/**
 * Combines the results of many seeds into one, in seed order.
 *
 * Invariants:
 *   summary-ignores-process-count: The summary depends only on the ordered results, not on how many processes produced
 *     them.
 */
import { fnv1aString } from 'holdfast/internal'
import { mergeLimits } from '../database/engine-limit.ts'
import { computeCoverage, kindOf, type FaultCoverage } from '../kernel/faults/coverage.ts'
import type { SimulateOptions } from './options.ts'
import type { SeedResult, SimulationResult } from './results.ts'
import { allowedFaultKinds } from '../cluster/rolling-deploy.ts'
import { sumJobCoverage } from '../features/jobs/coverage.ts'
import { sumWorkflowCoverage } from '../features/workflows/coverage.ts'
import { sumOutcomes } from '../checks/verdict/outcomes.ts'

/** No further seeds run after this many violations. */
export const VIOLATIONS_MAX = 100

/** Returns true if these results contain so many violations that no further seeds should run. */
export function hasReachedViolationLimit(results: readonly SeedResult[]): boolean {
  return results.reduce((sum, each) => sum + each.violations.length, 0) >= VIOLATIONS_MAX
}

function truncateAtViolationLimit(results: readonly SeedResult[]): readonly SeedResult[] {
  let violations = 0
  const last = results.findIndex((each) => (violations += each.violations.length) >= VIOLATIONS_MAX)
  return last < 0 ? results : results.slice(0, last + 1)
}

/** Summarizes results, which must be in seed order. `wallMs` is the total elapsed real time. */
export function summarize(
  each: readonly SeedResult[],
  options: Pick<
    SimulateOptions,
    'faults' | 'previousVersion' | 'sometimes' | 'standby' | 'replicas' | 'broker'
  >,
  wallMs: number,
): SimulationResult {
  const results = truncateAtViolationLimit(each)
  const sum = (select: (result: SeedResult) => number): number =>
    results.reduce((total, result) => total + select(result), 0)
  const faultsFired: Record<string, number> = {}
  for (const name of results.flatMap((result) => result.faultsFired)) {
    const kind = kindOf(name)
    faultsFired[kind] = (faultsFired[kind] ?? 0) + 1
  }
  const trace = results.at(-1)?.trace
  const distinct = (select: (result: SeedResult) => readonly string[]): readonly string[] => [
    ...new Set(results.flatMap(select)),
  ]
  const reached = new Set(results.flatMap((result) => result.reached))
  const unreached = Object.keys(options.sometimes ?? {}).filter(
    (checkName) => !reached.has(checkName),
  )
  return {
    seeds: results.length,
    violations: results.flatMap((result) => result.violations),
    unconfirmed: results.flatMap((result) => result.unconfirmed).slice(0, VIOLATIONS_MAX),
    engineLimits: mergeLimits(results.flatMap((result) => result.engineLimits)),
    simulatedMs: sum((result) => result.simulatedMs),
    wallMs,
    events: sum((result) => result.events),
    traceHash: combineHashes(results.map((result) => result.hash)),
    faultsFired,
    outcomes: sumOutcomes(results.map(({ outcomes }) => outcomes)),
    writes: sum((result) => result.writes),
    coverage: computeCoverage({
      fired: results.flatMap((result) => result.faultsFired),
      edges: distinct((result) => result.faultTargets.edges),
      processes: distinct((result) => result.faultTargets.processes),
      databases: distinct((result) => result.faultTargets.databases),
      standbys: [
        ...Object.keys(options.standby ?? {}),
        ...distinct((result) => result.faultTargets.synchronous ?? []),
      ],
      shards: distinct((result) => result.faultTargets.shards ?? []),
      replicas: Object.keys(options.replicas ?? {}),
      streamingReplicas: distinct((result) => result.faultTargets.streamingReplicas ?? []),
      brokered:
        options.broker === 'faulty' ? distinct((result) => result.faultTargets.brokered) : [],
      operations: distinct((result) => result.faultTargets.operations),
      serviceOf: Object.assign({}, ...results.map((result) => result.faultTargets.serviceOf)),
      operationsFaulted: results.flatMap((result) => result.operationsFaulted),
      allowed: allowedFaultKinds(options),
    }),
    jobs: sumJobCoverage(results.flatMap((result) => result.jobs)),
    workflows: sumWorkflowCoverage(results.flatMap((result) => result.workflows)),
    unreached,
    unreachedReasons: findLatestReasons(
      unreached,
      ...results.map(({ unreachedReasons }) => unreachedReasons),
    ),
    ...(trace === undefined ? {} : { trace }),
  }
}

/** Merges two summaries. The seeds of `first` ran before those of `second`. */
export function mergeSummaries(
  first: SimulationResult,
  second: SimulationResult,
): SimulationResult {
  const unreachedInSecond = new Set(second.unreached)
  const unreached = first.unreached.filter((checkName) => unreachedInSecond.has(checkName))
  return {
    seeds: first.seeds + second.seeds,
    violations: [...first.violations, ...second.violations].slice(0, VIOLATIONS_MAX),
    unconfirmed: [...first.unconfirmed, ...second.unconfirmed].slice(0, VIOLATIONS_MAX),
    engineLimits: mergeLimits([...first.engineLimits, ...second.engineLimits]),
    simulatedMs: first.simulatedMs + second.simulatedMs,
    wallMs: first.wallMs + second.wallMs,
    events: first.events + second.events,
    traceHash: combineHashes([first.traceHash, second.traceHash]),
    faultsFired: sumCounts(first.faultsFired, second.faultsFired),
    outcomes: sumOutcomes([first.outcomes, second.outcomes]),
    writes: first.writes + second.writes,
    coverage: sumCoverage([...first.coverage, ...second.coverage]),
    jobs: sumJobCoverage([...first.jobs, ...second.jobs]),
    workflows: sumWorkflowCoverage([...first.workflows, ...second.workflows]),
    unreached,
    unreachedReasons: findLatestReasons(unreached, first.unreachedReasons, second.unreachedReasons),
  }
}

/** Returns the most recent failure detail of each named check. */
function findLatestReasons(
  checkNames: readonly string[],
  ...reported: readonly Readonly<Record<string, string>>[]
): Readonly<Record<string, string>> {
  const last = new Map(reported.flatMap((each) => Object.entries(each)))
  return Object.fromEntries([...last].filter(([checkName]) => checkNames.includes(checkName)))
}

function sumCoverage(rows: readonly FaultCoverage[]): readonly FaultCoverage[] {
  const byTarget = Map.groupBy(rows, ({ target }) => target)
  return [...byTarget].map(([target, own]) => ({
    target,
    faults: own.map(({ faults }) => faults).reduce(sumCounts),
  }))
}

function sumCounts(
  one: Readonly<Record<string, number>>,
  other: Readonly<Record<string, number>>,
): Readonly<Record<string, number>> {
  const names = new Set([...Object.keys(one), ...Object.keys(other)])
  return Object.fromEntries([...names].map((each) => [each, (one[each] ?? 0) + (other[each] ?? 0)]))
}

/** Combines trace hashes. A single hash is returned unchanged. */
function combineHashes(hashes: readonly string[]): string {
  const [first = ''] = hashes
  if (hashes.length === 1) return first
  const text = hashes.join()
  return [text, `${text} `].map((each) => fnv1aString(each).toString(16).padStart(8, '0')).join('')
}
