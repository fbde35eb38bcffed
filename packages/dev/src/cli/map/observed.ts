/**
 * Observes the traffic of simulated runs, for `holdfast map --simulate`.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import { type System, print } from 'holdfast/internal'
import type { Observation } from '../../map/index.ts'
import { observeSimulation } from '../../sim/index.ts'
import { loadTarget } from '../sim/load-target.ts'

/**
 * Aggregates the telemetry events of simulated runs. Violations produce a warning, because those
 * runs are included in the map.
 */
export async function observeSimulatedRuns(
  folder: string,
  system: System,
  seeds: number,
): Promise<Observation> {
  const { scenario } = await loadTarget(folder)
  const options = { ...scenario, seeds, postgres: openPgliteMemory }
  const { observation, result } = await observeSimulation(system, options)
  const { violations } = result
  if (violations.length > 0) {
    const seed = violations[0]?.seed ?? 0
    print(
      `${violations.length} of ${result.seeds} seeds failed. To see the first failure, run \`holdfast replay ${seed} ${folder}\`.`,
      process.stderr,
    )
  }
  return observation
}
