/**
 * Finds edges that a simulation used but the system does not declare, as `holdfast map --simulate`
 * does.
 *
 * The simulated network sees every request, including a plain `fetch` in a handler. It does not
 * count requests, so these findings have no count.
 */
import { type Finding, buildMap, TelemetryAggregator } from '../../map/index.ts'
import type { System } from 'holdfast/internal'
import type { SimulationResult } from '../../sim/index.ts'

/**
 * Returns a finding for each edge that was used but is declared by neither the system nor its
 * previous version.
 */
export function findUndeclaredEdgesInSimulation(
  { system, previous }: { readonly system: System; readonly previous?: System | undefined },
  { coverage }: Pick<SimulationResult, 'coverage'>,
): readonly Finding[] {
  const used = coverage.map(({ target }) => target).filter(isEdge)
  const links = new Map(used.map((edge) => [edge, 0] as const))
  const observation = { ...new TelemetryAggregator().observation(), links }
  const findUndeclared = (each: System): readonly Finding[] =>
    buildMap(each, { observation }).findings.filter(({ code }) => code === 'undeclared-edge')
  const undeclaredBefore =
    previous && new Set(findUndeclared(previous).map(({ location }) => location))
  return findUndeclared(system).filter(
    ({ location }) => undeclaredBefore === undefined || undeclaredBefore.has(location),
  )
}

/**
 * Returns true for an edge such as `orders>payments`, and false for an operation, a database or a
 * broker edge.
 */
function isEdge(target: string): boolean {
  return /^[^<>.:]+>[^<>.:]+$/.test(target)
}
