/**
 * Implements `holdfast sim`, which simulates the system once per seed and reports the violations.
 *
 * The simplest failing seed is shrunk, explained, rendered as a diagram and saved. Saved seeds run
 * first in later simulations and do not contribute to the trace hash.
 *
 * Invariants:
 *   Y1. Violations are confirmed in a fresh process, and then printed before they are shrunk,
 *       however the search ended, together with a command that replays one of them.
 *   Y2. The exit code is 0 only if all requested seeds finished and none failed.
 */
import { availableParallelism } from 'node:os'
import { formatFinding } from '../../map/index.ts'
import {
  type System,
  HoldfastError,
  nodeClock,
  errorToJson,
  print,
  printJson,
  reportFailure,
} from 'holdfast/internal'
import {
  simulateExhaustively,
  type ExhaustiveFaultKind,
  onFatalStall,
  type Scenario,
  simulateEach,
  type SimulationResult,
  summarize,
  withResultCheck,
} from '../../sim/index.ts'
import { loadTarget } from './load-target.ts'
import { loadRegressionSeeds } from './regressions.ts'
import { findUndeclaredEdgesInSimulation } from './undeclared-edges.ts'
import { fuzz, type SearchOutcome } from './fuzz.ts'
import { runInterruptibly } from './interruptible.ts'
import { withVersion } from '../project/revision.ts'
import { Progress, estimateRemaining, startHeartbeat } from './progress.ts'
import { checkDeterminism } from './determinism-check.ts'
import { printSummary, printUnshrunkReplay, printVerdict } from './report.ts'
import { buildFailureReport, toSimulateOptions } from './failure-report.ts'
import { type FinishedSeeds, runInWorkers, resultsOf } from './workers.ts'
import { confirm } from './confirm.ts'
import { parseInteger } from '../parse-integer.ts'

interface SimOptions {
  readonly json?: boolean
  readonly seeds: string
  readonly seed?: string
  readonly workers?: string
  readonly mode: string
  readonly database?: string
  /** How long to run new seeds, such as `10m`. */
  readonly duration?: string
  /** How many times to run the first seed. */
  readonly checkDeterminism?: string
  /** The version to run alongside the current one, as `git:REV`. */
  readonly previousVersion?: string
}

/** The target and the settings of one `holdfast sim` command. */
interface SimConfig {
  /** The path as it was given on the command line. */
  readonly path: string
  /** The folder in which the previous version is checked out. */
  readonly previousPath?: string | undefined
  readonly database: Scenario['database']
  /** The value of `--previous-version`. */
  readonly version: string | undefined
  /** The folder that contains the scenario. */
  readonly folder: string
  readonly system: System
  readonly scenario: Scenario
  readonly seeds: readonly number[]
  readonly workers: number
  readonly asJson: boolean
}

const WORKERS_MAX = 64

/** A worker has to start its own databases, which is not worthwhile for fewer seeds than this. */
const SEEDS_PER_WORKER_MIN = 10

/**
 * Runs the command. Exits with 1 if any seed had a violation or used an undeclared edge. Otherwise
 * exits with 130 after Ctrl-C, or with 3 if no seed finished or state leaked between seeds.
 */
export async function sim(path: string, options: SimOptions): Promise<void> {
  onFatalStall((error) => reportFailure(error, options.json === true))
  const stopHeartbeat =
    options.json === true || process.stderr.isTTY
      ? undefined
      : startHeartbeat((line) => print(line, process.stderr))
  try {
    await (options.previousVersion === undefined
      ? runCommand(path, options)
      : withVersion(path, options.previousVersion, async (previous) =>
          runCommand(path, options, previous),
        ))
  } finally {
    stopHeartbeat?.()
  }
}

async function runCommand(path: string, options: SimOptions, previousPath?: string): Promise<void> {
  const requestedSeed =
    options.seed === undefined ? undefined : parseInteger('--seed', options.seed, 2 ** 32)
  const first = requestedSeed ?? 1
  const count = parseInteger('--seeds', options.seeds, 1_000_000)
  const workers = options.workers ?? String(availableParallelism())
  const database = parseDatabase(options.database)
  const config: SimConfig = {
    path,
    database,
    previousPath,
    version: options.previousVersion,
    ...(await loadTarget(path, previousPath, database)),
    seeds: Array.from({ length: count }, (_, index) => first + index),
    workers: Math.max(1, parseInteger('--workers', workers, WORKERS_MAX)),
    asJson: options.json === true,
  }
  if (options.mode !== 'random' && (options.duration ?? options.checkDeterminism) !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: `--mode ${options.mode} cannot be used with --duration or --check-determinism`,
    })
  if (options.checkDeterminism !== undefined) {
    const runs = parseInteger('--check-determinism', options.checkDeterminism, 1_000_000)
    return checkDeterminism({ ...config, seed: first, count: runs })
  }
  const outcome = await search({ ...config, first: requestedSeed }, options)
  const confirmation = await confirm(config, outcome.result.violations)
  const confirmed = { ...outcome.result, violations: confirmation.violations }
  const result = withResultCheck(confirmed, config.scenario, first)
  const failure = outcome.failure ?? confirmation.leak
  if (!config.asJson) printSummary(result, outcome.extraSeeds)
  if (!config.asJson) printUnshrunkReplay(config, confirmation.violations)
  const report = await buildFailureReport(config, confirmation)
  const undeclaredEdges = findUndeclaredEdgesInSimulation(
    { system: config.system, previous: config.scenario.previousVersion },
    result,
  )
  if (config.asJson) {
    const error = failure === undefined ? {} : errorToJson(failure)
    printJson({
      ...result,
      undeclaredEdges,
      ...(report === undefined ? {} : { failureReport: report }),
      ...error,
    })
  } else {
    // After an error, "no violation" would be misleading.
    if (failure === undefined || report !== undefined)
      printVerdict(result, { folder: path, version: options.previousVersion }, report)
    for (const finding of undeclaredEdges) print(formatFinding(finding))
  }
  if (failure !== undefined) reportFailure(failure, false)
  if (result.seeds === 0) process.exitCode ??= 3
  if (result.violations.length + undeclaredEdges.length > 0) process.exitCode = 1
}

function parseDatabase(text: string | undefined): Scenario['database'] {
  if (text === undefined || text === 'pglite' || text === 'postgres') return text
  throw new HoldfastError('HF_USAGE', {
    detail: `--database must be pglite or postgres, not '${text}'`,
  })
}

async function search(
  config: SimConfig & { readonly first: number | undefined },
  { duration, mode }: SimOptions,
): Promise<SearchOutcome> {
  if (duration !== undefined) return fuzz(config, duration)
  if (mode === 'random') return runRandom(config)
  return { result: await runExhaustiveMode(config, mode), failure: undefined }
}

async function runRandom(config: SimConfig): Promise<SearchOutcome> {
  const { system, scenario } = config
  const startedMs = nodeClock.monotonicMs()
  const regressions = await loadRegressionSeeds(config.folder, system.name)
  const regressionResults =
    regressions.length === 0
      ? []
      : await simulateEach(system, toSimulateOptions(scenario, regressions))
  const finished = await runSeeds(config)
  const result = summarize(resultsOf(finished), scenario, nodeClock.monotonicMs() - startedMs)
  // The summary stops counting seeds once it reaches the violation limit.
  const tried = new Set(finished.each.slice(0, result.seeds).map(([seed]) => seed))
  const regressionViolations = regressionResults
    .flatMap(({ violations }) => violations)
    .filter(({ seed }) => !tried.has(seed))
  const violations = [...regressionViolations, ...result.violations]
  const extraSeeds = regressions
    .slice(0, regressionResults.length)
    .filter((seed) => !tried.has(seed))
  return { result: { ...result, violations }, failure: finished.failure, extraSeeds }
}

async function runSeeds(config: SimConfig): Promise<FinishedSeeds> {
  const { path, previousPath, database, seeds } = config
  const workers = Math.min(config.workers, Math.floor(seeds.length / SEEDS_PER_WORKER_MIN))
  const progress = new Progress(estimateRemaining(seeds.length))
  const onProgress = progress.record
  const finished = await runInterruptibly(async ({ signal }) =>
    workers < 2
      ? runInThisProcess(config, signal, progress)
      : runInWorkers({ path, previousPath, database, seeds, workers, signal, onProgress }),
  )
  progress.end()
  return finished
}

async function runInThisProcess(
  { system, scenario, seeds }: SimConfig,
  signal: AbortSignal,
  progress: Progress,
): Promise<FinishedSeeds> {
  const results = await simulateEach(system, toSimulateOptions(scenario, seeds), (result) => {
    progress.record([result])
    return !signal.aborted
  })
  return { each: results.map((result, index) => [seeds[index] ?? 0, result]), failure: undefined }
}

async function runExhaustiveMode(config: SimConfig, mode: string): Promise<SimulationResult> {
  const { system, scenario, seeds } = config
  const faultByMode: Readonly<Record<string, ExhaustiveFaultKind>> = {
    'exhaustive-crash': 'crash',
    'exhaustive-partition': 'one-way-partition',
    'exhaustive-leader-pause': 'process-pause',
  }
  const kind = faultByMode[mode]
  if (kind === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `--mode must be random, ${Object.keys(faultByMode).join(' or ')}, not '${mode}'`,
    })
  }
  return simulateExhaustively(system, {
    ...toSimulateOptions(scenario, seeds.slice(0, 1)),
    kind,
    runsMax: seeds.length,
  })
}
