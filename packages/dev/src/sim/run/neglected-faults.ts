/**
 * Chooses single faults for the places that random faults have rarely or never reached.
 *
 * Random faults follow the traffic, start after the processes, and usually end with the workload. So
 * they neglect the last service of a long flow, and never interrupt a first start.
 */
import { kindOf } from '../kernel/faults/coverage.ts'
import { AT_FIRST_START, type FaultKind } from '../kernel/faults/fault.ts'

/** The kinds that leave work half done, or an outcome unknown. */
const KINDS: readonly FaultKind[] = ['response-loss', 'crash', 'request-loss', 'duplicate']

/** A place that has had this many faults of a kind needs no more. */
const ENOUGH = 4

/** Returns at most `count` of a run's injection points, starting with the places that have had the fewest faults. */
export function chooseNeglectedFaults(
  points: readonly string[],
  {
    fired,
    count,
    kinds = KINDS,
  }: {
    readonly fired: readonly string[]
    readonly count: number
    readonly kinds: readonly FaultKind[] | undefined
  },
): readonly string[] {
  const hits = Map.groupBy(fired, placeOf)
  const usable = KINDS.filter((kind) => kinds.includes(kind)).flatMap((kind) =>
    points.filter((name) => kindOf(name) === kind),
  )
  const ranked = [...Map.groupBy(usable, placeOf)].flatMap(([place, own]) => {
    const had = hits.get(place)?.length ?? 0
    // Each commit of a first start is another step of a migration, so all of them matter.
    const wanted = place.endsWith(AT_FIRST_START)
      ? Math.min(own.length, count)
      : Math.min(own.length, ENOUGH - had)
    return Array.from({ length: wanted }, (_, nth) => ({
      name: own[Math.floor((nth * own.length) / wanted)] ?? '',
      rank: had + (nth * (ENOUGH - had)) / wanted,
    }))
  })
  return ranked
    .toSorted((one, other) => one.rank - other.rank)
    .slice(0, count)
    .map(({ name }) => name)
}

/** Removes the ordinal and the numbers of instances from a fault's name. */
function placeOf(fault: string): string {
  return fault.replaceAll(/[#-]\d+\b/g, '')
}
