/**
 * Implements `holdfast sim --duration`, which runs new seeds until the time limit or Ctrl-C.
 *
 * Seeds that failed before run first, then the corpus, then new seeds. New seeds start at a random
 * number unless `--seed` is given, so that nightly runs do not repeat each other. The summary
 * covers every finished seed, however the run ended.
 *
 * Invariants:
 *   H1. Memory is bounded: results are merged after each round, and only violations are retained in
 *       full.
 */
import {
  type Duration,
  durationMs,
  HoldfastError,
  isHoldfastError,
  type System,
  nodeClock,
  nodeRandom,
  nodeTimers,
  randomInteger,
} from 'holdfast/internal'
import { mergeSummaries, type Scenario, type SimulationResult, summarize } from '../../sim/index.ts'
import type { ScenarioPath } from './confirm.ts'
import { Corpus } from './corpus.ts'
import { runInterruptibly } from './interruptible.ts'
import { qualifyName, loadRegressionSeeds } from './regressions.ts'
import { Progress } from './progress.ts'
import { runInWorkers, resultsOf } from './workers.ts'

/** The number of seeds per worker in one round. Each round starts new workers. */
const SEEDS_PER_WORKER = 200

/** The longest allowed duration: 24 hours. */
const DURATION_MS_MAX = 86_400_000

/**
 * The upper bound of a random first seed, which leaves enough valid seeds above it for the longest
 * run.
 */
const FIRST_SEED_MAX = 2 ** 31

/** The outcome of a search for failures. */
export interface SearchOutcome {
  readonly result: SimulationResult
  /** The error that ended the search early, if a worker stalled or died. */
  readonly failure: unknown
  /** The saved regression seeds that ran but are not counted in `result.seeds`. */
  readonly extraSeeds?: readonly number[]
}

/** The system to fuzz and the seed to start from. */
export interface FuzzTarget extends ScenarioPath {
  readonly folder: string
  readonly system: System
  readonly scenario: Scenario
  readonly first: number | undefined
  readonly workers: number
}

/** Runs seeds for the duration in `text`, such as `10m`. */
export async function fuzz(target: FuzzTarget, text: string): Promise<SearchOutcome> {
  const startedMs = nodeClock.monotonicMs()
  const limitMs = parseDurationLimit(text)
  const elapsedMs = (): number => nodeClock.monotonicMs() - startedMs
  const formatRemaining = (): string =>
    `${Math.max(0, (limitMs - elapsedMs()) / 1_000).toFixed(0)} s left`
  const progress = new Progress(formatRemaining)
  return runInterruptibly(async (stop) => {
    const cancel = nodeTimers.after(limitMs, () => stop.abort())
    try {
      const { result, failure } = await runRounds(target, stop.signal, progress)
      return { result: { ...result, wallMs: elapsedMs() }, failure }
    } finally {
      progress.end()
      cancel()
    }
  })
}

async function runRounds(
  { path, previousPath, database, folder, system, scenario, first, workers }: FuzzTarget,
  signal: AbortSignal,
  { record: onProgress }: Progress,
): Promise<SearchOutcome> {
  const corpus = await Corpus.open(qualifyName(folder, system.name))
  const regressions = await loadRegressionSeeds(folder, system.name)
  let seeds: readonly number[] = [...new Set([...regressions, ...corpus.seeds])]
  let next = first ?? 1 + randomInteger(nodeRandom, FIRST_SEED_MAX)
  let result = summarize([], scenario, 0)
  let failure: unknown
  while (!signal.aborted && failure === undefined) {
    if (seeds.length > 0) {
      const round = await runInWorkers({ path, previousPath, database, seeds, workers, signal, onProgress })
      await corpus.add(new Map(round.each))
      const roundResult = summarize(resultsOf(round), scenario, 0)
      result = result.seeds === 0 ? roundResult : mergeSummaries(result, roundResult)
      failure = round.failure
    }
    seeds = Array.from({ length: workers * SEEDS_PER_WORKER }, (_, index) => next + index)
    next += seeds.length
  }
  return { result, failure }
}

/**
 * Parses `--duration`.
 *
 * @throws HF_USAGE (effect none) unless the text is a duration of at most 24 hours.
 */
function parseDurationLimit(text: string): number {
  const limitMs = readDuration(text)
  if (limitMs !== undefined && limitMs > 0 && limitMs <= DURATION_MS_MAX) return limitMs
  throw new HoldfastError('HF_USAGE', {
    detail: `--duration must be a duration of at most 24h, such as 90s or 10m, not '${text}'`,
  })
}

function readDuration(text: string): number | undefined {
  try {
    // `durationMs` validates the text at run time.
    return durationMs(text as Duration)
  } catch (error) {
    if (isHoldfastError(error)) return undefined
    throw error
  }
}
