/**
 * Prints the human-readable output of `holdfast sim`: statistics, coverage and the failure report.
 */
import { plural, paint, print } from 'holdfast/internal'
import {
  selectSimplestViolation,
  type SimulationResult,
  type FaultCoverage,
  type Violation,
} from '../../sim/index.ts'
import { unshrunkToken } from './confirm.ts'
import { formatReplayCommand, type FailureReport, type SimTarget } from './failure-report.ts'
import { listSeeds, printEngineLimits } from './engine-limits.ts'
import { formatJobCoverage, formatWorkflowCoverage } from './case-coverage.ts'

/** The maximum number of targets listed as not covered. */
const UNCOVERED_MAX = 6

/** The maximum number of operations whose outcomes are listed. */
const OPERATIONS_MAX = 40

/** Prints the statistics and the failed checks of a simulation. */
export function printSummary(
  result: SimulationResult,
  {
    extraSeeds = [],
    directedRuns = 0,
    database,
    keepGoing,
    coverage,
  }: {
    readonly extraSeeds?: readonly number[] | undefined
    readonly directedRuns?: number | undefined
    readonly database?: SimTarget['database']
    readonly keepGoing: boolean
    readonly coverage: boolean
  },
): void {
  const { seeds, simulatedMs, wallMs, events, traceHash, violations } = result
  const rate = (seeds / (wallMs / 1_000)).toFixed(1)
  const simulated = `${(simulatedMs / 1_000).toFixed(0)} s simulated in ${(wallMs / 1_000).toFixed(1)} s`
  print(
    `${plural(seeds, 'seed')}, ${simulated} (${rate} seeds/s), ${events} steps on ${database === 'postgres' ? 'PostgreSQL' : 'PGlite'}, trace hash ${traceHash}`,
  )
  if (extraSeeds.length > 0)
    print(
      `${paint('dim', 'also ran')}  ${plural(extraSeeds.length, 'saved regression seed')} (${listSeeds(extraSeeds)})`,
    )
  if (directedRuns > 0)
    print(
      `${paint('dim', 'also ran')}  ${plural(directedRuns, 'run')} with one fault where the seeds had few or none`,
    )
  // A search that has stopped at a failure says little about what is reachable.
  if (coverage || keepGoing || violations.every(({ kind }) => kind === 'no-result'))
    printExercised(result)
  if (coverage) printCoverage(result)
  else if (violations.length === 0) printCoverageGaps(result)
  if (coverage || violations.length === 0) printUnreached(result)
  printEngineLimits(result)
  const byCheck = Map.groupBy(violations, ({ check }) => check)
  for (const [check, all] of byCheck) print(formatFailedCheck(check, all))
}

/**
 * Prints how to replay a violation before it is shrunk, which can take minutes. It uses standard
 * error, like other progress, so that it also appears with `--json`.
 */
export function printUnshrunkReplay(target: SimTarget, violations: readonly Violation[]): void {
  const violation = selectSimplestViolation(violations)
  if (violation === undefined) return
  const command = formatReplayCommand(unshrunkToken(violation, target), target)
  print(
    `Shrinking seed ${violation.seed}, which can take minutes. To see the whole run now: ${command}`,
    process.stderr,
  )
}

/** Prints the failure report, if there is one, and then the overall result in one line. */
export function printVerdict(
  { seeds, violations, unconfirmed, writes }: SimulationResult,
  target: SimTarget & { readonly keepGoing: boolean },
  report: FailureReport | undefined,
): void {
  if (report !== undefined) printFailureReport(report, target)
  const failed = new Set(violations.map(({ seed }) => seed)).size
  const hint = target.keepGoing
    ? ''
    : paint('dim', '  (--keep-going also runs the seeds after a failure)')
  if (violations.some(({ kind }) => kind === 'no-result'))
    print(paint('red', 'failed: the workload is missing results'))
  else if (failed > 0) print(paint('red', `${plural(failed, 'seed')} failed`) + hint)
  else if (seeds === 0) print(paint('yellow', 'inconclusive: no seed finished. Allow more time.'))
  else if (unconfirmed.length > 0)
    print(
      paint('yellow', 'inconclusive: a check failed, but the simulated database may be the cause'),
    )
  else if (process.exitCode === 130 && writes > 0)
    print(paint('yellow', `interrupted: no violation in ${plural(seeds, 'seed')}`))
  else printPassed({ writes })
}

/** Prints the result of a simulation in which no check failed. Checks of data prove nothing if there is none. */
export function printPassed({ writes }: Pick<SimulationResult, 'writes'>): void {
  if (writes === 0) print(paint('yellow', 'no check failed, but the workload wrote nothing'))
  else print(paint('green', 'no violation'))
}

/** Says how much the workload has done, so that a pass can be judged. */
function printExercised({ outcomes, workflows, writes }: SimulationResult): void {
  const operations = Object.values(outcomes)
  const succeeded = operations.filter((counts) =>
    Object.keys(counts).some((outcome) => /^(?:ok|[23]\d\d)$/.test(outcome)),
  )
  const started = workflows.filter(({ steps }) => steps.length > 0)
  const parts = [
    `${succeeded.length} of ${operations.length} operations succeeded`,
    ...(workflows.length === 0 ? [] : [`${started.length} of ${workflows.length} workflows ran`]),
    `${writes} writes`,
  ]
  print(`${paint('dim', 'exercised')}  ${parts.join(', ')}`)
}

/** Formats a failed check with the seeds in which it failed and the detail of the first failure. */
function formatFailedCheck(check: string, all: readonly Violation[]): string {
  if (all[0]?.kind === 'no-result') return `${paint('red', '✗')} ${check}  ${all[0].detail}`
  const seeds = [...new Set(all.map(({ seed }) => seed))]
  const where = paint('dim', `failed in ${plural(seeds.length, 'seed')} (${listSeeds(seeds)})`)
  return `${paint('red', '✗')} ${check}  ${where}  ${all[0]?.detail}`
}

function printFailureReport(
  { violation, token, faults, isMinimal, summary, evidence, file }: FailureReport,
  target: SimTarget,
): void {
  const ratio = `${faults.length} of ${violation.faults.length} faults`
  const withFaults = isMinimal ? `${ratio} needed` : `reproduces with ${ratio}, not fully shrunk`
  const needed = faults.length === 0 ? 'no fault needed' : withFaults
  print(`\n${paint('red', 'FAIL')}  “${violation.check}”  seed ${violation.seed}  ${needed}`)
  for (const line of [...summary, ...evidence]) print(`  ${line}`)
  print(`  replay   ${formatReplayCommand(token, target)}`)
  print(file === undefined ? '' : `  diagram  ${file}\n`)
}

function printCoverageGaps({ coverage, faultsFired }: SimulationResult): void {
  const faults = Object.values(faultsFired).reduce((sum, count) => sum + count, 0)
  if (faults === 0) return print(paint('dim', 'no fault was injected'))
  const gaps = plural(coverage.flatMap(formatUncovered).length, 'target')
  print(
    paint(
      'dim',
      `${plural(faults, 'fault')} injected, and ${gaps} missed some kind of fault (--coverage has the details)`,
    ),
  )
}

function printCoverage({
  coverage,
  faultsFired,
  outcomes,
  workflows,
  jobs,
}: SimulationResult): void {
  printOutcomes(outcomes)
  print(
    `${paint('dim', 'faults injected')}  ${formatCounts(Object.entries(faultsFired)) || 'none'}`,
  )
  const uncovered = coverage.flatMap(formatUncovered)
  for (const line of uncovered.slice(0, UNCOVERED_MAX))
    print(`${paint('dim', 'not covered')}  ${line}`)
  const omitted = uncovered.length - UNCOVERED_MAX
  if (omitted > 0)
    print(`${paint('dim', 'not covered')}  and ${omitted} more (use --json to list all)`)
  for (const line of [...formatWorkflowCoverage(workflows), ...formatJobCoverage(jobs)]) print(line)
}

function printUnreached({ unreached, unreachedReasons }: SimulationResult): void {
  for (const condition of unreached)
    print(
      `${paint('yellow', 'never satisfied')}  ${condition}  ${unreachedReasons[condition] ?? ''}`.trimEnd(),
    )
}

function formatCounts(counts: readonly (readonly [name: string, times: number])[]): string {
  return counts.map(([name, times]) => `${name} ${times}×`).join('  ')
}

function printOutcomes(outcomes: SimulationResult['outcomes']): void {
  const rows = Object.entries(outcomes).slice(0, OPERATIONS_MAX)
  const width = Math.max(...rows.map(([operation]) => operation.length))
  for (const [operation, counts] of rows) {
    const sorted = Object.entries(counts).toSorted(([, a], [, b]) => b - a)
    print(`${paint('dim', 'outcomes')}  ${operation.padEnd(width)}  ${formatCounts(sorted)}`)
  }
  const omitted = Object.keys(outcomes).length - rows.length
  if (omitted > 0)
    print(
      `${paint('dim', 'outcomes')}  and ${plural(omitted, 'more operation')} (use --json to list all)`,
    )
}

/**
 * Lists the kinds of fault that were never injected at a target, as in `payments.charge was never
 * tested with response-loss`.
 */
function formatUncovered({ target, faults }: FaultCoverage): readonly string[] {
  const kinds = Object.keys(faults)
  const missing = kinds.filter((kind) => faults[kind] === 0)
  if (missing.length === 0) return []
  return [`${target} was never tested with ${missing.join(', ')}`]
}
