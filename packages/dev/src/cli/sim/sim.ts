/**
 * `holdfast sim`: runs the services in simulated worlds, one for each seed, and says what broke.
 *
 * The simplest seed that fails is shrunk, told in three sentences, drawn, and written down; seeds that were
 * written down run first, and are no part of the trace hash.
 *
 * Invariants:
 *   Y1. Violations are confirmed in a fresh process, and then printed before they are shrunk, however the search ended.
 *   Y2. The exit code is 0 only if all seeds that were asked for were finished, and none failed.
 */
import { availableParallelism } from 'node:os'
import { findingText } from '../../map/index.ts'
import {
  type System,
  HoldfastError,
  nodeClock,
  failureOf,
  print,
  printJson,
  reportFailure,
} from 'holdfast/internal'
import {
  everywhere,
  type Everywhere,
  onFatalStall,
  type Scenario,
  simulateEach,
  type SimulationResult,
  summarized,
  withResultCheck,
} from '../../sim/index.ts'
import { loadSubject } from './load-target.ts'
import { regressionSeeds } from './regressions.ts'
import { ghostsOf } from './undeclared-edges.ts'
import { huntFor, type Hunted } from './fuzz.ts'
import { interruptible } from './interruptible.ts'
import { withVersion } from '../project/revision.ts'
import { Progress, untilAll } from './progress.ts'
import { repeat } from './determinism-check.ts'
import { printHunt, printVerdict } from './report.ts'
import { toldOf, withEngine } from './failure-report.ts'
import { type Finished, inWorkers, resultsOf } from './workers.ts'
import { confirm } from './confirm.ts'
import { wholeNumber } from '../parse-integer.ts'

interface SimOptions {
  readonly json?: boolean
  readonly seeds: string
  readonly first?: string
  readonly workers?: string
  readonly mode: string
  /** How long to hunt. */
  readonly hunt?: string
  /** How often to run the first seed. */
  readonly repeat?: string
  /** `git:REV`: the version that takes part beside the present one. */
  readonly with?: string
}

/** What is hunted, and how. */
interface Hunt {
  /** As the user named it. */
  readonly path: string
  /** Where an older version of it lies, which takes part. */
  readonly olderPath?: string | undefined
  /** What the user called that version. */
  readonly version: string | undefined
  /** Where the scenario lies. */
  readonly folder: string
  readonly system: System
  readonly scenario: Scenario
  readonly seeds: readonly number[]
  readonly workers: number
  readonly asJson: boolean
}

const WORKERS_MAX = 64

/** Fewer seeds than this are not worth a second process, which has to start its databases. */
const SEEDS_PER_WORKER_MIN = 10

/**
 * Exits with 1 if any seed violated anything, or took an arrow that nobody declared; or else with 130 after
 * Ctrl-C, and with 3 if no seed was finished or state leaked between seeds.
 */
export async function sim(path: string, options: SimOptions): Promise<void> {
  onFatalStall((error) => reportFailure(error, options.json === true))
  if (options.with === undefined) return simulated(path, options)
  return withVersion(path, options.with, async (older) => simulated(path, options, older))
}

async function simulated(path: string, options: SimOptions, olderPath?: string): Promise<void> {
  const named =
    options.first === undefined ? undefined : wholeNumber('--first', options.first, 2 ** 32)
  const first = named ?? 1
  const count = wholeNumber('--seeds', options.seeds, 1_000_000)
  const workers = options.workers ?? String(availableParallelism())
  const hunt: Hunt = {
    path,
    olderPath,
    version: options.with,
    ...(await loadSubject(path, olderPath)),
    seeds: Array.from({ length: count }, (_, index) => first + index),
    workers: Math.max(1, wholeNumber('--workers', workers, WORKERS_MAX)),
    asJson: options.json === true,
  }
  if (options.mode !== 'random' && (options.hunt ?? options.repeat) !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: `--mode ${options.mode} has its own runs, and goes neither with --hunt nor with --repeat`,
    })
  if (options.repeat !== undefined) {
    const runs = wholeNumber('--repeat', options.repeat, 1_000_000)
    return repeat({ ...hunt, seed: first, count: runs })
  }
  const found = await resultOf({ ...hunt, first: named }, options)
  const confirmation = await confirm(hunt, found.result.violations)
  const confirmed = { ...found.result, violations: confirmation.violations }
  const result = withResultCheck(confirmed, hunt.scenario, first)
  const failure = found.failure ?? confirmation.leak
  if (!hunt.asJson) printHunt(result)
  const told = await toldOf(hunt, confirmation)
  const ghosts = ghostsOf({ system: hunt.system, older: hunt.scenario.older }, result)
  if (hunt.asJson) {
    const error = failure === undefined ? {} : failureOf(failure)
    printJson({ ...result, ghosts, ...(told === undefined ? {} : { told }), ...error })
  } else {
    // After an error, "no violation" would be misleading.
    if (failure === undefined || told !== undefined)
      printVerdict(result, { folder: path, version: options.with }, told)
    for (const ghost of ghosts) print(findingText(ghost))
  }
  if (failure !== undefined) reportFailure(failure, false)
  if (result.seeds === 0) process.exitCode ??= 3
  if (result.violations.length + ghosts.length > 0) process.exitCode = 1
}

async function resultOf(
  hunt: Hunt & { readonly first: number | undefined },
  { hunt: length, mode }: SimOptions,
): Promise<Hunted> {
  if (length !== undefined) return huntFor(hunt, length)
  if (mode === 'random') return random(hunt)
  return { result: await exhaustive(hunt, mode), failure: undefined }
}

async function random(hunt: Hunt): Promise<Hunted> {
  const { system, scenario } = hunt
  const startedMs = nodeClock.monotonicMs()
  const before = await regressionSeeds(hunt.folder, system.name)
  const old = before.length === 0 ? [] : await simulateEach(system, withEngine(scenario, before))
  const finished = await hunted(hunt)
  const result = summarized(resultsOf(finished), scenario, nodeClock.monotonicMs() - startedMs)
  // The sum ends where there are violations enough.
  const tried = new Set(finished.each.slice(0, result.seeds).map(([seed]) => seed))
  const again = old.flatMap(({ violations }) => violations).filter(({ seed }) => !tried.has(seed))
  const violations = [...again, ...result.violations]
  return { result: { ...result, violations }, failure: finished.failure }
}

async function hunted(hunt: Hunt): Promise<Finished> {
  const { path, olderPath, system, scenario, seeds } = hunt
  const workers = Math.min(hunt.workers, Math.floor(seeds.length / SEEDS_PER_WORKER_MIN))
  if (workers < 2) {
    const results = await simulateEach(system, withEngine(scenario, seeds))
    return { each: results.map((result, index) => [seeds[index] ?? 0, result]), failure: undefined }
  }
  const progress = new Progress(untilAll(seeds.length))
  const onProgress = progress.heard
  const finished = await interruptible(async ({ signal }) =>
    inWorkers({ path, olderPath, seeds, workers, signal, onProgress }),
  )
  progress.end()
  return finished
}

async function exhaustive(hunt: Hunt, mode: string): Promise<SimulationResult> {
  const { system, scenario, seeds } = hunt
  const known: Readonly<Record<string, Everywhere>> = {
    'crash-everywhere': 'crash',
    'partition-everywhere': 'one-way-partition',
  }
  const kind = known[mode]
  if (kind === undefined) {
    throw new HoldfastError('HF_USAGE', {
      detail: `--mode is random, ${Object.keys(known).join(' or ')}, not '${mode}'`,
    })
  }
  return everywhere(system, {
    ...withEngine(scenario, seeds.slice(0, 1)),
    kind,
    runsMax: seeds.length,
  })
}
