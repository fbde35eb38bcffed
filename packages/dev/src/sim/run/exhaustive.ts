/**
 * Exhaustive fault injection: one run for each point at which a single fault could occur.
 *
 * Random injection finds common failures first, but some bugs need a crash between two particular
 * statements. An initial run without faults lists the injection points, and each further run
 * injects a fault at one of them.
 *
 * Invariants:
 *   J1. There are at most `runsMax` runs after the first. If there are more injection points, they
 *       are sampled evenly and the result reports the total.
 */
import type { System } from 'holdfast/internal'
import type { SimulateOptionsWithEngine } from './options.ts'
import type { SeedResult, SimulationResult } from './results.ts'
import { stopwatchMs } from '../kernel/real-timers.ts'
import { simulateEach } from './simulate.ts'
import { LEADER_PAUSE } from '../kernel/faults/pause-leader.ts'
import { summarize } from './summary.ts'

/**
 * The fault to inject: a crash at each commit, a partition before each request and response, or a
 * pause before each effect of a leader.
 */
export type ExhaustiveFaultKind = 'crash' | 'one-way-partition' | 'process-pause'

/** Tries one kind of fault at every injection point of one seed. */
export async function simulateExhaustively(
  system: System,
  options: SimulateOptionsWithEngine & {
    readonly kind: ExhaustiveFaultKind
    readonly runsMax: number
    readonly stopsAtFailure?: boolean
  },
): Promise<SimulationResult> {
  const startedMs = stopwatchMs()
  const { kind, runsMax } = options
  const { base, baseline } = await runBaseline(system, options)
  const points = (baseline?.injectionPoints ?? []).filter((name) =>
    kind === 'process-pause' ? LEADER_PAUSE.test(name) : name.startsWith(`${kind}:`),
  )
  const results: SeedResult[] = baseline === undefined ? [] : [baseline]
  let tried = 0
  for (const plan of sampleEvenly(points, runsMax)) {
    if (options.stopsAtFailure === true && results.some(({ violations }) => violations.length > 0))
      break
    tried += 1
    results.push(...(await simulateEach(system, { ...options, plan: [...base, plan] })))
  }
  const result = summarize(results, { ...options, faults: [kind] }, stopwatchMs() - startedMs)
  return { ...result, injectionPoints: { tried, all: points.length } }
}

/**
 * Runs the faults that all runs share: those of `plan`, or else one move for each sharded service,
 * so that the fault is also tried at every step of a move.
 */
async function runBaseline(
  system: System,
  options: SimulateOptionsWithEngine,
): Promise<{ readonly base: readonly string[]; readonly baseline: SeedResult | undefined }> {
  const { plan = [], faults } = options
  const [first] = await simulateEach(system, { ...options, plan })
  const mayMove = options.plan === undefined && faults?.includes('shard-move') !== false
  const points = (first?.injectionPoints ?? []).filter((name) => name.startsWith('shard-move:'))
  const byService = Map.groupBy(points, (name) => name.replace(/#\d+$/, ''))
  // A third of the way into the workload, a bucket has both data and traffic.
  const base = [...byService.values()].flatMap((own) => own[Math.floor(own.length / 3)] ?? [])
  if (!mayMove || base.length === 0) return { base: plan, baseline: first }
  const [baseline] = await simulateEach(system, { ...options, plan: base })
  return { base, baseline }
}

function sampleEvenly<Item>(items: readonly Item[], countMax: number): readonly Item[] {
  const count = Math.min(items.length, countMax)
  return Array.from({ length: count }, (_, index) => {
    const [item] = items.slice(Math.floor((index * items.length) / count))
    return item
  }).filter((item) => item !== undefined)
}
