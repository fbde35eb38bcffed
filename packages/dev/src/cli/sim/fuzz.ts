/**
 * `holdfast sim --hunt 10m`: seed after seed until the time is over, or until Ctrl-C.
 *
 * Seeds that failed before run first, then those of the corpus, then new ones: from anywhere on, unless the
 * first was named, or each night would try the worlds of the last one. The summary covers whatever was
 * finished, however the hunt ended.
 *
 * Invariants:
 *   H1. Memory is bounded: results are added up round by round, and only violations are kept whole.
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
import { merged, type Scenario, type SimulationResult, summarized } from '../../sim/index.ts'
import { Corpus } from './corpus.ts'
import { interruptible } from './interruptible.ts'
import { nameFromHere, regressionSeeds } from './regressions.ts'
import { Progress } from './progress.ts'
import { inWorkers, resultsOf } from './workers.ts'

/** Seeds of one round, for each worker: as many as a worker runs in its life. */
const SEEDS_PER_WORKER = 200

/** A night. */
const HUNT_MS_MAX = 86_400_000

/** Where a hunt begins by itself: below this, which leaves a night of seeds above it. */
const FIRST_MAX = 2 ** 31

/** What a hunt came to. */
export interface Hunted {
  readonly result: SimulationResult
  /** What ended it early, if a worker stalled or died. */
  readonly failure: unknown
}

/** What is hunted, and from which seed on. */
export interface Quarry {
  readonly path: string
  readonly olderPath?: string | undefined
  readonly folder: string
  readonly system: System
  readonly scenario: Scenario
  readonly first: number | undefined
  readonly workers: number
}

/** Hunts for so long. */
export async function huntFor(quarry: Quarry, text: string): Promise<Hunted> {
  const startedMs = nodeClock.monotonicMs()
  const limitMs = lengthOf(text)
  const elapsedMs = (): number => nodeClock.monotonicMs() - startedMs
  const left = (): string => `${Math.max(0, (limitMs - elapsedMs()) / 1_000).toFixed(0)} s left`
  const progress = new Progress(left)
  return interruptible(async (stop) => {
    const cancel = nodeTimers.after(limitMs, () => stop.abort())
    try {
      const { result, failure } = await rounds(quarry, stop.signal, progress)
      return { result: { ...result, wallMs: elapsedMs() }, failure }
    } finally {
      progress.end()
      cancel()
    }
  })
}

async function rounds(
  { path, olderPath, folder, system, scenario, first, workers }: Quarry,
  signal: AbortSignal,
  { heard: onProgress }: Progress,
): Promise<Hunted> {
  const corpus = await Corpus.open(nameFromHere(folder, system.name))
  const before = await regressionSeeds(folder, system.name)
  let seeds: readonly number[] = [...new Set([...before, ...corpus.seeds])]
  let next = first ?? 1 + randomInteger(nodeRandom, FIRST_MAX)
  let result = summarized([], scenario, 0)
  let failure: unknown
  while (!signal.aborted && failure === undefined) {
    if (seeds.length > 0) {
      // oxlint-disable-next-line no-await-in-loop -- a round at a time (H1).
      const round = await inWorkers({ path, olderPath, seeds, workers, signal, onProgress })
      // oxlint-disable-next-line no-await-in-loop -- as above.
      await corpus.add(new Map(round.each))
      const sum = summarized(resultsOf(round), scenario, 0)
      result = result.seeds === 0 ? sum : merged(result, sum)
      failure = round.failure
    }
    seeds = Array.from({ length: workers * SEEDS_PER_WORKER }, (_, index) => next + index)
    next += seeds.length
  }
  return { result, failure }
}

/** @throws HF_USAGE (effect none) if the text is no duration up to a day. */
function lengthOf(text: string): number {
  const limitMs = readDuration(text)
  if (limitMs !== undefined && limitMs > 0 && limitMs <= HUNT_MS_MAX) return limitMs
  throw new HoldfastError('HF_USAGE', {
    detail: `--hunt is a duration up to 24h such as 90s or 10m, not '${text}'`,
  })
}

function readDuration(text: string): number | undefined {
  try {
    // What is not a duration is refused there.
    return durationMs(text as Duration)
  } catch (error) {
    if (isHoldfastError(error)) return undefined
    throw error
  }
}
