/**
 * Searches a scenario without a workload. This process explores, and the workers carry out the attacks.
 *
 * Invariants:
 *   G1. With a number of seeds, the result depends only on the first seed and the corpus.
 *   G2. Memory is bounded, because the results are merged after each round.
 */
import { nodeClock } from 'holdfast/internal'
import {
  Campaign,
  encodeSequence,
  mergeSummaries,
  type SeedResult,
  simulateEach,
  summarize,
} from '../../sim/index.ts'
import { loadCorpus, saveCorpus } from './corpus.ts'
import { toSimulateOptions } from './failure-report.ts'
import { estimateRemaining } from './progress.ts'
import { loadRegressionTokens, qualifyName } from './regressions.ts'
import { directFaults, type Search, type SearchOutcome } from './search.ts'
import { type FinishedRuns, type SearchControl, Workers } from './workers.ts'

/** When a search ends. */
export interface Budget {
  readonly first: number
  readonly seeds: number
  readonly ms: number
  /** True if it goes beyond `seeds` until every attack has been tried once. */
  readonly finishesFirstPass: boolean
}

/** The first seeds have the most promising attacks, and run here, because a worker takes seconds to start. */
const SEEDS_WITHOUT_WORKERS = 8

/** Runs seeds until the budget is used up or one fails. */
export async function searchGenerated(
  search: Search,
  budget: Budget,
  interrupt: AbortSignal,
): Promise<SearchOutcome> {
  const { folder, system, scenario, progress, keepGoing } = search
  const startedMs = nodeClock.monotonicMs()
  const elapsedMs = (): number => nodeClock.monotonicMs() - startedMs
  // The steps of a trace are of no use without it.
  const name = scenario.generate?.trace === undefined ? qualifyName(folder, system.name) : undefined
  const recordings = scenario.generate?.recordings ?? []
  const campaign = new Campaign(name === undefined ? undefined : await loadCorpus(name, recordings))
  const onResult = progress.countSeeds((done) =>
    budget.ms === Infinity
      ? estimateRemaining(budget.seeds)(done)
      : `at most ${Math.max(0, (budget.ms - elapsedMs()) / 1_000).toFixed(0)} s left`,
  )
  const control = {
    signal: interrupt,
    keepGoing,
    onResult,
    isOutOfTime: () => elapsedMs() > budget.ms,
  }
  using local = new Workers(search, 0)
  using workers = new Workers(search, search.workers < 2 ? 0 : search.workers)
  progress.status = 'exploring the operations'
  const saved = await local.run(await loadRegressionTokens(folder, system.name), control)
  const failed = [...saved.results.values()].filter(({ violations }) => violations.length > 0)
  let result = summarize(failed, scenario, 0)
  let failure: unknown
  const countLeft = (): number =>
    budget.finishesFirstPass && campaign.isFirstPass ? Infinity : budget.seeds - result.seeds
  const hasFailed = (): boolean =>
    failure !== undefined || (result.violations.length > 0 && !keepGoing)
  while (countLeft() > 0 && !hasFailed() && !interrupt.aborted && !control.isOutOfTime()) {
    const seed = budget.first + result.seeds
    const count = result.seeds < SEEDS_WITHOUT_WORKERS ? 0 : countLeft()
    const round = await runRound({ search, campaign, workers, control }, seed, count)
    const summary = summarize([...round.results.values()], scenario, 0)
    result = result.seeds === 0 ? summary : mergeSummaries(result, summary)
    failure = round.failure
  }
  if (name !== undefined && result.seeds > failed.length)
    await saveCorpus(name, recordings, campaign.corpus)
  const outcome = { result: { ...result, wallMs: elapsedMs() }, failure }
  if (result.violations.length > 0 || failure !== undefined) return outcome
  const seeds = Array.from({ length: result.seeds }, (_, index) => budget.first + index)
  const { found, ...directed } = await directFaults(search, local, {
    seeds,
    fired: [],
    signal: interrupt,
  })
  return { result: { ...outcome.result, violations: found }, ...directed }
}

/** Gives up to `count` waiting sequences to the workers. If that is none, it runs one seed here. */
async function runRound(
  {
    search,
    campaign,
    workers,
    control,
  }: {
    readonly search: Search
    readonly campaign: Campaign
    readonly workers: Workers
    readonly control: SearchControl
  },
  seed: number,
  count: number,
): Promise<FinishedRuns> {
  const sequences = []
  for (let next; sequences.length < count && (next = campaign.take()) !== undefined;)
    sequences.push(next)
  if (sequences.length === 0) {
    const results: readonly SeedResult[] = await simulateEach(search.system, {
      ...toSimulateOptions(search.scenario, [seed]),
      campaign,
    })
    for (const each of results) control.onResult(each)
    return { results: new Map(results.entries()), failure: undefined }
  }
  const runs = sequences.map((each, index) => `${seed + index}.q${encodeSequence(each)}`)
  const finished = await workers.run(runs, control)
  for (const [index, sequence] of sequences.entries()) {
    const result = finished.results.get(index)
    if (result !== undefined) campaign.record(sequence, result)
  }
  return finished
}
