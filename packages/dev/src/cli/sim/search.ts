/**
 * Chooses the runs of `holdfast sim` for a scenario with a workload, and merges their results.
 *
 * A run without faults comes first, because a failure in it is the quickest to find and to explain.
 * Seeds that failed before come next. With a number of seeds, neither kind is counted or hashed. Nor are
 * the runs that follow the seeds, which direct one fault each at a place that has had few or none.
 *
 * With `--duration`, the corpus follows, and then new seeds until the time is up. They start at a
 * random number unless `--seed` is given, so that nightly runs do not repeat each other.
 *
 * Invariants:
 *   search-memory-is-bounded: Memory is bounded: results are merged after each round, and only violations are retained
 *     in full.
 *   summary-covers-finished-seeds: The summary covers every finished seed, however the search ended.
 */
import {
  HoldfastError,
  nodeClock,
  nodeRandom,
  nodeTimers,
  parseDurationArgument,
  randomInteger,
} from 'holdfast/internal'
import {
  appendDatabase,
  chooseNeglectedFaults,
  formatReproToken,
  mergeSummaries,
  type SimulationResult,
  summarize,
} from '../../sim/index.ts'
import { SeedCorpus } from './seed-corpus.ts'
import type { SimTarget } from './failure-report.ts'
import { estimateRemaining, type Progress } from './progress.ts'
import { qualifyName, loadRegressionSeeds } from './regressions.ts'
import { type SearchControl, Workers } from './workers.ts'

/** A worker has to start its own databases, which is not worthwhile for fewer seeds than this. */
const SEEDS_PER_WORKER_MIN = 10

/** The number of seeds per worker in one round of fuzzing. */
const SEEDS_PER_ROUND = 200

/** The longest allowed duration: 24 hours. */
const DURATION_MS_MAX = 86_400_000

/**
 * The upper bound of a random first seed, which leaves enough valid seeds above it for the longest
 * run.
 */
const FIRST_SEED_MAX = 2 ** 31

/** Fewer seeds than `seedsMin` are a quick check, and neglect almost every place. */
const DIRECTED = { seedsMin: 10, runsPerSeed: 0.5, runsMax: 100 }

const NO_FAULTS = { faults: [], halvings: {}, clients: undefined, operations: undefined }

/** The system to search, and how. */
export interface Search extends SimTarget {
  readonly workers: number
  readonly keepGoing: boolean
  readonly progress: Progress
}

/** The outcome of a search for failures. */
export interface SearchOutcome {
  readonly result: SimulationResult
  /** The error that ended the search early, if a worker stalled or died. */
  readonly failure: unknown
  /** The saved regression seeds that ran but are not counted in `result.seeds`. */
  readonly extraSeeds?: readonly number[]
  /** The number of runs with one directed fault, which are not counted either. */
  readonly directedRuns?: number
}

/** Runs the given seeds. */
export async function searchSeeds(
  search: Search,
  seeds: readonly number[],
  signal: AbortSignal,
): Promise<SearchOutcome> {
  const { scenario, progress, keepGoing } = search
  const startedMs = nodeClock.monotonicMs()
  const regressions = await loadRegressionSeeds(search)
  const extras = [...listFaultlessRun(search, seeds[0] ?? 1), ...regressions]
  const count = Math.min(search.workers, Math.floor(seeds.length / SEEDS_PER_WORKER_MIN))
  using workers = new Workers(search, count < 2 ? 0 : count)
  const onResult = progress.countSeeds(estimateRemaining(extras.length + seeds.length))
  const { results, failure } = await workers.run([...extras, ...seeds], {
    signal,
    keepGoing,
    onResult,
  })
  const own = [...results].filter(([index]) => index >= extras.length)
  const tried = new Set<unknown>(own.map(([index]) => seeds[index - extras.length]))
  const others = [...results].filter(
    ([index]) => index < extras.length && !tried.has(extras[index]),
  )
  const failed = others.map(([, each]) => each).filter(({ violations }) => violations.length > 0)
  const wallMs = nodeClock.monotonicMs() - startedMs
  if (own.length === 0) return { result: summarize(failed, scenario, wallMs), failure }
  const result = summarize(
    own.map(([, each]) => each),
    scenario,
    wallMs,
  )
  const violations = [...failed.flatMap((each) => each.violations), ...result.violations]
  const extraSeeds = others
    .filter(([index]) => regressions.includes(extras[index] ?? ''))
    .map(([index]) => Number.parseInt(String(extras[index]), 10))
  if (violations.length > 0 || failure !== undefined)
    return { result: { ...result, violations }, failure, extraSeeds }
  const fired = own.flatMap(([, each]) => each.faultsFired)
  const { found, ...directed } = await directFaults(search, workers, { seeds, fired, signal })
  return { result: { ...result, violations: found }, extraSeeds, ...directed }
}

/** Repeats the first seed with single faults at the places that the seeds have neglected. */
async function directFaults(
  { scenario, keepGoing, progress }: Search,
  workers: Workers,
  {
    seeds,
    fired,
    signal,
  }: {
    readonly seeds: readonly number[]
    readonly fired: readonly string[]
    readonly signal: AbortSignal
  },
): Promise<Omit<SearchOutcome, 'result'> & { readonly found: SimulationResult['violations'] }> {
  if (seeds.length < DIRECTED.seedsMin || scenario.faults?.length === 0)
    return { found: [], failure: undefined }
  const toToken = (faults: readonly string[]): string =>
    appendDatabase(
      formatReproToken(seeds[0] ?? 1, { ...NO_FAULTS, faults }, 'planned'),
      scenario.database,
    )
  const control = { signal, keepGoing, onResult: progress.countRuns('directing faults') }
  const probe = await workers.run([toToken([])], control)
  const count = Math.min(seeds.length * DIRECTED.runsPerSeed, DIRECTED.runsMax)
  const faults = chooseNeglectedFaults(probe.results.get(0)?.injectionPoints ?? [], {
    fired,
    count,
    kinds: scenario.faults,
  })
  const { results, failure = probe.failure } = await workers.run(
    faults.map((fault) => toToken([fault])),
    control,
  )
  // A token has only the hashes of its plan.
  const found = [...results].flatMap(([index, { violations }]) =>
    violations.map((each) => ({ ...each, plan: faults.slice(index, index + 1) })),
  )
  return { found, failure, directedRuns: results.size }
}

/** Returns a random first seed. */
export function chooseFirstSeed(): number {
  return 1 + randomInteger(nodeRandom, FIRST_SEED_MAX)
}

/** Runs seeds for a duration such as `10m`. */
export async function fuzz(
  search: Search,
  { duration, first }: { readonly duration: string; readonly first: number },
  stop: AbortController,
): Promise<SearchOutcome> {
  const startedMs = nodeClock.monotonicMs()
  const limitMs = parseDurationLimit(duration)
  const elapsedMs = (): number => nodeClock.monotonicMs() - startedMs
  const onResult = search.progress.countSeeds(
    () => `${Math.max(0, (limitMs - elapsedMs()) / 1_000).toFixed(0)} s left`,
  )
  const cancel = nodeTimers.after(limitMs, () => stop.abort())
  try {
    const control = { signal: stop.signal, keepGoing: search.keepGoing, onResult }
    const { result, failure } = await runRounds(search, first, control)
    return { result: { ...result, wallMs: elapsedMs() }, failure }
  } finally {
    cancel()
  }
}

async function runRounds(
  search: Search,
  first: number,
  control: SearchControl,
): Promise<SearchOutcome> {
  const { folder, system, scenario } = search
  const corpus = await SeedCorpus.open(qualifyName(folder, system.name))
  const saved = new Set([...(await loadRegressionSeeds(search)), ...corpus.seeds])
  const length = search.workers * SEEDS_PER_ROUND
  using workers = new Workers(search, search.workers)
  let result = summarize([], scenario, 0)
  for (let next = first; !control.signal.aborted; next += length) {
    const earlier = next === first ? [...listFaultlessRun(search, first), ...saved] : []
    const runs = [...earlier, ...Array.from({ length }, (_, index) => next + index)]
    const { results, failure } = await workers.run(runs, control)
    const bySeed = [...results].flatMap(([index, each]) => {
      const run = runs[index]
      return typeof run === 'number' ? [[run, each] as const] : []
    })
    await corpus.add(new Map(bySeed))
    const round = summarize([...results.values()], scenario, 0)
    result = result.seeds === 0 ? round : mergeSummaries(result, round)
    if (failure !== undefined || (result.violations.length > 0 && !control.keepGoing))
      return { result, failure }
  }
  return { result, failure: undefined }
}

/** Returns the token of the seed's run without faults, unless every seed has such a run anyway. */
function listFaultlessRun({ scenario }: Search, seed: number): readonly string[] {
  if (scenario.faults?.length === 0) return []
  return [appendDatabase(formatReproToken(seed, NO_FAULTS, 'drawn'), scenario.database)]
}

/**
 * Parses `--duration`.
 *
 * @throws HF_USAGE (effect none) unless the text is a duration of at most 24 hours.
 */
export function parseDurationLimit(text: string): number {
  const limitMs = parseDurationArgument('--duration', text)
  if (limitMs <= DURATION_MS_MAX) return limitMs
  throw new HoldfastError('HF_USAGE', { detail: `--duration must be at most 24h, not '${text}'` })
}
