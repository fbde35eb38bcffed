/**
 * Implements `holdfast map --diff REV`, which shows how edges and their figures have changed since
 * a revision.
 *
 * Both maps use the same assumptions and no observed data, because there is none for the old
 * revision.
 */
import {
  diffMaps,
  renderDifferences,
  buildGraph,
  buildMap,
  type MapOptions,
} from '../../map/index.ts'
import { type System, loadSystem, print, printJson } from 'holdfast/internal'
import { atRevision } from '../project/revision.ts'

/**
 * Prints the differences between the current system and the one in the same folder at a revision.
 */
export async function printDifferences(
  folder: string,
  { diff, json }: { readonly diff: string; readonly json?: boolean },
  { system, assumptions }: { readonly system: System; readonly assumptions: MapOptions },
): Promise<void> {
  const before = await atRevision(folder, diff, async (old) => {
    const oldSystem = await loadSystem(old)
    return buildMap(oldSystem, restrictAssumptions(oldSystem, assumptions))
  })
  const after = buildMap(system, assumptions)
  const differences = diffMaps(before, after)
  if (json) return printJson({ since: diff, differences })
  print(renderDifferences(differences, diff))
  if (before.graph.workflows.length > 0)
    print(
      '\nThe map does not show steps. `holdfast workflows check` tests whether the stored runs fit this code.',
    )
}

/** Restricts the assumptions to the services and stores that exist in `system`. */
function restrictAssumptions(system: System, assumptions: MapOptions): MapOptions {
  const { services, stores } = buildGraph(system)
  const names = new Set([...services, ...stores].map(({ name }) => name))
  const restrict = (all: Readonly<Record<string, number>> = {}): Readonly<Record<string, number>> =>
    Object.fromEntries(Object.entries(all).filter(([name]) => names.has(name)))
  return {
    ...assumptions,
    availability: restrict(assumptions.availability),
    capacityPerSecond: restrict(assumptions.capacityPerSecond),
    instances: restrict(assumptions.instances),
  }
}
