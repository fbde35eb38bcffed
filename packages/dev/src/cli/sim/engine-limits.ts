/**
 * Prints what the database engine could not check, and which engine can.
 */
import { paint, print } from 'holdfast/internal'
import type { SimulationResult } from '../../sim/index.ts'

/** The maximum number of statements or seeds in a list. */
const LISTED_MAX = 6

/** Prints nothing if the simulation met no limit. */
export function printEngineLimits({ engineLimits, unconfirmed }: SimulationResult): void {
  const label = paint('yellow', 'not modeled')
  for (const { subject, reason } of engineLimits.slice(0, LISTED_MAX))
    print(`${label}  ${subject}: ${reason}`)
  if (engineLimits.length > LISTED_MAX)
    print(`${label}  and ${engineLimits.length - LISTED_MAX} more (use --json to list all)`)
  for (const [check, all] of Map.groupBy(unconfirmed, (each) => each.check)) {
    const seeds = listSeeds(all.map(({ seed }) => seed))
    print(
      `${paint('yellow', 'unconfirmed')}  “${check}” failed after such a statement (seeds ${seeds})`,
    )
  }
  for (const engine of new Set(engineLimits.flatMap(({ coveredBy }) => coveredBy ?? [])))
    print(ENGINE_ADVICE[engine])
}

const ENGINE_ADVICE = {
  postgres:
    'PGlite can miss races in these statements. To check them, run with `--database postgres`.',
  pglite: 'To check that, also run with `--database pglite`.',
}

/** Lists the first few seeds. */
export function listSeeds(seeds: readonly number[]): string {
  return `${seeds.slice(0, LISTED_MAX).join(', ')}${seeds.length > LISTED_MAX ? ', …' : ''}`
}
