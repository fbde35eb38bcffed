/**
 * Repeats one seed with a planned fault at each of its injection points, for tests that need a fault at an exact place.
 */
import type { System } from 'holdfast/services'
import type { SimulateOptions, SimulationResult } from 'holdfast-dev/sim'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { simulateEach, summarize } from '../../packages/dev/src/sim/index.ts'

/** Matches the faults that pause a leader just before one of its effects. */
export const LEADER_PAUSES: RegExp = /^process-pause:.* as leader \S+ before /

interface Selection {
  /** Tested against the name of each fault that could be injected, such as `crash:bank at commit#3`. */
  readonly matching: RegExp
  /** If more faults match, they are sampled evenly. */
  readonly runsMax: number
  readonly stopsAtFailure?: boolean
}

/** Runs seed 1 with only the scenario's `plan`, and then once more for each selected fault. */
export async function simulateEachFault(
  system: System,
  { plan = [], ...scenario }: SimulateOptions,
  { matching, runsMax, stopsAtFailure = false }: Selection,
): Promise<SimulationResult> {
  const run = async (...faults: readonly string[]) =>
    simulateEach(system, {
      ...scenario,
      seeds: [1],
      plan: [...plan, ...faults],
      postgres: openPgliteMemory,
    })
  const results = [...(await run())]
  const faults = results[0]?.injectionPoints.filter((name) => matching.test(name)) ?? []
  for (const fault of sampleEvenly(faults, runsMax)) {
    if (stopsAtFailure && results.some(({ violations }) => violations.length > 0)) break
    results.push(...(await run(fault)))
  }
  return summarize(results, scenario, 0)
}

function sampleEvenly(faults: readonly string[], countMax: number): readonly string[] {
  const count = Math.min(faults.length, countMax)
  const indexes = Array.from({ length: count }, (_, n) => Math.floor((n * faults.length) / count))
  return faults.filter((_, index) => indexes.includes(index))
}
