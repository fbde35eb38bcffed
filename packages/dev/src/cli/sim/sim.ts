/**
 * Implements `holdfast sim`, which sweeps the flows, runs the workload once per seed, and reports the violations.
 *
 * The search stops at the first failing seed, which is shrunk, explained, rendered as a diagram and
 * saved.
 *
 * Invariants:
 *   violations-print-before-shrinking: Violations are confirmed in a fresh process, and then printed before they are
 *     shrunk, however the search ended, together with a command that replays one of them.
 *   success-needs-every-seed: The exit code is 0 only if all requested seeds finished and none failed.
 */
import { availableParallelism } from 'node:os'
import { formatFinding } from '../../map/index.ts'
import { HoldfastError, errorToJson, print, printJson, reportFailure } from 'holdfast/internal'
import {
  chooseEngine,
  onFatalStall,
  type Scenario,
  type SweepResult,
  withResultCheck,
} from '../../sim/index.ts'
import { useCache } from './cache.ts'
import { loadTarget } from './load-target.ts'
import { findUndeclaredEdgesInSimulation } from './undeclared-edges.ts'
import {
  chooseFirstSeed,
  fuzz,
  parseDurationLimit,
  type Search,
  type SearchOutcome,
  searchSeeds,
} from './search.ts'
import { sweepForCommand } from './sweep.ts'
import { runInterruptibly } from './interruptible.ts'
import { withVersion } from '../project/revision.ts'
import { Progress } from './progress.ts'
import { checkDeterminism } from './determinism-check.ts'
import { printSummary, printUnshrunkReplay, printVerdict } from './report.ts'
import { buildFailureReport } from './failure-report.ts'
import type { Confirmation } from './confirm.ts'
import { parseInteger } from '../parse-integer.ts'

interface SimOptions {
  readonly json?: boolean
  readonly seeds?: string
  readonly seed?: string
  readonly workers?: string
  readonly database?: string
  readonly keepGoing?: boolean
  readonly flow?: string
  readonly strict?: boolean
  readonly coverage?: boolean
  /** How long to run new seeds, such as `10m`. */
  readonly duration?: string
  /** How many times to run the first seed. */
  readonly checkDeterminism?: string
  /** The version to run alongside the current one, as `git:REV`. */
  readonly previousVersion?: string
}

/** The target and the settings of one `holdfast sim` command. */
interface SimConfig extends Search {
  /** The value of `--seed`. */
  readonly first: number | undefined
  readonly seeds: readonly number[]
  readonly asJson: boolean
}

const WORKERS_MAX = 64

const SEEDS_DEFAULT = '100'

/**
 * Runs the command. Exits with 1 if any seed had a violation or used an undeclared edge. Otherwise
 * exits with 130 after Ctrl-C, or with 3 if the result is inconclusive or state leaked between seeds.
 */
export async function sim(path: string, options: SimOptions): Promise<void> {
  onFatalStall((error) => reportFailure(error, options.json === true))
  const progress = new Progress()
  const run = async (previousPath?: string): Promise<void> =>
    runCommand(await readConfig({ path, previousPath, progress }, options), options)
  try {
    await (options.previousVersion === undefined
      ? run()
      : withVersion(path, options.previousVersion, run))
  } finally {
    progress.end()
  }
}

async function readConfig(
  given: Pick<SimConfig, 'path' | 'previousPath' | 'progress'>,
  options: SimOptions,
): Promise<SimConfig> {
  const first =
    options.seed === undefined ? undefined : parseInteger('--seed', options.seed, 2 ** 32)
  const count = parseInteger('--seeds', options.seeds ?? SEEDS_DEFAULT, 1_000_000)
  const workers = options.workers ?? String(availableParallelism())
  const database = parseDatabase(options.database)
  const source = { ...given, database }
  const target = await loadTarget(given.path, source)
  return {
    ...source,
    ...target,
    version: options.previousVersion,
    first,
    seeds: Array.from({ length: count }, (_, index) => (first ?? 1) + index),
    workers: Math.max(1, parseInteger('--workers', workers, WORKERS_MAX)),
    keepGoing: options.keepGoing === true,
    asJson: options.json === true,
  }
}

/** Sweeps the flows, if there are any, and then runs the seeds of the workload, if there is one. */
async function runCommand(config: SimConfig, options: SimOptions): Promise<void> {
  const { scenario, asJson } = config
  const { duration, strict, flow } = options
  if (scenario.flows === undefined && scenario.workload === undefined)
    throw nothingToRunError(config.path)
  await useCache()
  const durationMs = duration === undefined ? undefined : parseDurationLimit(duration)
  const sweep =
    scenario.flows === undefined || options.checkDeterminism !== undefined
      ? undefined
      : await sweepForCommand(config, { ...config, strict, flow, durationMs })
  if (sweep !== undefined && (scenario.workload === undefined || process.exitCode !== undefined))
    return asJson ? printJson({ sweep }) : undefined
  const database = scenario.database ?? chooseEngine()
  return runSeeds({ ...config, database, scenario: { ...scenario, database } }, options, sweep)
}

function nothingToRunError(path: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `there is nothing to simulate in '${path}', because it has no scenario with \`flows\` or a \`workload\``,
    fix: [
      'Add a flow to the scenario. If there is no *.sim.ts file yet, `holdfast sim init` creates one. For example:',
      '',
      '  flows: {',
      "    async 'an order is placed'(app) {",
      "      await app.fetch('/orders', { method: 'POST', json: { id: 'order-1' } })",
      '    },',
      '  },',
    ].join('\n'),
  })
}

async function runSeeds(
  config: SimConfig,
  options: SimOptions,
  sweep: SweepResult | undefined,
): Promise<void> {
  const { first = 1, progress, asJson } = config
  if (options.checkDeterminism !== undefined) {
    const runs = parseInteger('--check-determinism', options.checkDeterminism, 1_000_000)
    return checkDeterminism({ ...config, seed: first, count: runs })
  }
  const outcome = await search(config, options)
  let { result, failure } = outcome
  progress.clear()
  const onConfirmed = ({ violations, leak }: Confirmation): void => {
    result = withResultCheck({ ...result, violations }, config.scenario, first)
    failure ??= leak
    progress.clear()
    if (asJson) return
    printSummary(result, {
      ...outcome,
      ...config,
      coverage: options.coverage === true,
    })
    printUnshrunkReplay(config, violations)
  }
  const report = await runInterruptibly(async ({ signal }) =>
    buildFailureReport(config, result.violations, {
      signal,
      progress,
      onConfirmed,
      isFirstRun: result.seeds <= 1,
    }),
  )
  progress.end()
  const undeclaredEdges = findUndeclaredEdgesInSimulation(
    { system: config.system, previous: config.scenario.previousVersion },
    result,
  )
  if (asJson) {
    const error = failure === undefined ? {} : errorToJson(failure)
    printJson({
      ...result,
      database: config.database,
      undeclaredEdges,
      sweep,
      ...(report && { failureReport: report }),
      ...error,
    })
  } else {
    // After an error, "no violation" would be misleading.
    if (failure === undefined || report !== undefined) printVerdict(result, config, report)
    for (const finding of undeclaredEdges) print(formatFinding(finding))
  }
  if (failure !== undefined) reportFailure(failure, false)
  if (result.seeds === 0 || result.unconfirmed.length > 0) process.exitCode ??= 3
  if (result.violations.length + undeclaredEdges.length > 0) process.exitCode = 1
}

function parseDatabase(text: string | undefined): Scenario['database'] {
  if (text === undefined || text === 'pglite' || text === 'postgres') return text
  throw new HoldfastError('HF_USAGE', {
    detail: `--database must be pglite or postgres, not '${text}'`,
  })
}

async function search(config: SimConfig, { duration }: SimOptions): Promise<SearchOutcome> {
  return runInterruptibly(async (stop) =>
    duration === undefined
      ? searchSeeds(config, config.seeds, stop.signal)
      : fuzz(config, { duration, first: config.first ?? chooseFirstSeed() }, stop),
  )
}
