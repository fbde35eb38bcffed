/**
 * Ghosts of a hunt: arrows that were taken in its worlds and are declared nowhere, as `holdfast map
 * --simulate` finds them.
 *
 * The network of a simulated world sees each request, also a plain `fetch` in a handler. It counts none
 * of them, so a ghost of a hunt has no number.
 */
import { type Finding, mapOf, Witness } from '../../map/index.ts'
import type { System } from 'holdfast/internal'
import type { SimulationResult } from '../../sim/index.ts'

/** What the map has to say against arrows that a hunt took. An older version that takes part has its own. */
export function ghostsOf(
  { system, older }: { readonly system: System; readonly older?: System | undefined },
  { coverage }: Pick<SimulationResult, 'coverage'>,
): readonly Finding[] {
  const taken = coverage.map(({ place }) => place).filter(isArrow)
  const links = new Map(taken.map((arrow) => [arrow, 0] as const))
  const observation = { ...new Witness().observation(), links }
  const ghosts = (each: System): readonly Finding[] =>
    mapOf(each, { observation }).findings.filter(({ code }) => code === 'ghost')
  const beside = older && new Set(ghosts(older).map(({ at }) => at))
  return ghosts(system).filter(({ at }) => beside === undefined || beside.has(at))
}

/** `orders>payments`, and neither an operation nor what a broker carries. */
function isArrow(place: string): boolean {
  return /^[^<>.:]+>[^<>.:]+$/.test(place)
}
