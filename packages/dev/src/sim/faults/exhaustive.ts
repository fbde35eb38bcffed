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
import type { SeedResult, SimulateOptionsWithEngine, SimulationResult } from '../options.ts'
import { stopwatchMs } from '../real-timers.ts'
import { simulateEach } from '../simulate.ts'
import { LEADER_PAUSE } from './pause-leader.ts'
import { summarize } from '../summary.ts'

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
  },
): Promise<SimulationResult> {
  const startedMs = stopwatchMs()
  const { kind, runsMax } = options
  const [baseline] = await simulateEach(system, { ...options, plan: [] })
  const points = (baseline?.injectionPoints ?? []).filter((name) =>
    kind === 'process-pause' ? LEADER_PAUSE.test(name) : name.startsWith(`${kind}:`),
  )
  const results: SeedResult[] = baseline === undefined ? [] : [baseline]
  const tried = sampleEvenly(points, runsMax)
  for (const plan of tried) {
    // oxlint-disable-next-line no-await-in-loop -- runs share databases and globals.
    results.push(...(await simulateEach(system, { ...options, plan: [plan] })))
  }
  const result = summarize(results, { ...options, faults: [kind] }, stopwatchMs() - startedMs)
  return { ...result, injectionPoints: { tried: tried.length, all: points.length } }
}

function sampleEvenly<Item>(items: readonly Item[], countMax: number): readonly Item[] {
  const count = Math.min(items.length, countMax)
  return Array.from({ length: count }, (_, index) => {
    const [item] = items.slice(Math.floor((index * items.length) / count))
    return item
  }).filter((item) => item !== undefined)
}
