/**
 * `holdfast map --diff REV`: the arrows and numbers that differ since a revision.
 *
 * Both maps are drawn under the same assumptions and without what was observed: nobody watched the old one.
 */
import { differencesOf, differenceTable, graphOf, mapOf, type MapOptions } from '../../map/index.ts'
import { type System, loadSystem, print, printJson } from 'holdfast/internal'
import { atRevision } from '../project/revision.ts'

/** Prints what differs between a system and that of the folder at a revision. */
export async function printDifferences(
  folder: string,
  { diff, json }: { readonly diff: string; readonly json?: boolean },
  { system, assumed }: { readonly system: System; readonly assumed: MapOptions },
): Promise<void> {
  const before = await atRevision(folder, diff, async (old) => {
    const was = await loadSystem(old)
    return mapOf(was, knownThere(was, assumed))
  })
  const differences = differencesOf(before, mapOf(system, assumed))
  if (json) printJson({ since: diff, differences })
  else print(differenceTable(differences, diff))
}

/** What is assumed now is assumed then, of whatever was there. */
function knownThere(system: System, assumed: MapOptions): MapOptions {
  const { services, stores } = graphOf(system)
  const there = new Set([...services, ...stores].map(({ name }) => name))
  const known = (all: Readonly<Record<string, number>> = {}): Readonly<Record<string, number>> =>
    Object.fromEntries(Object.entries(all).filter(([name]) => there.has(name)))
  return {
    ...assumed,
    availability: known(assumed.availability),
    capacityPerSecond: known(assumed.capacityPerSecond),
    instances: known(assumed.instances),
  }
}
