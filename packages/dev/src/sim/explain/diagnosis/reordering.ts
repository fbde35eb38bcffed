/**
 * Finds events that were consumed in a different order than they were emitted. Only events with the
 * same ordering key are guaranteed to stay in order.
 */
import type { TraceStep } from '../../kernel/trace.ts'

/** A pair of events that were consumed out of order. */
export interface Reordering {
  /** For example, `warehouse>shop`. */
  readonly edge: string
  /** The event that was emitted first but consumed second. */
  readonly late: string
  readonly early: string
}

const EMITTED = /^type=event\.emitted event=(\S+) id=(\S+) /
const CONSUMED = /^type=event\.consumed edge=(\S+) event=(\S+) id=(\S+) duplicate=false/

/** Returns one entry for each event that a later event overtook, in the order of consumption. */
export function findReorderings(steps: readonly TraceStep[]): readonly Reordering[] {
  const telemetry = steps.filter(({ kind }) => kind === 'telemetry').map(({ detail }) => detail)
  const emittedIds = telemetry.flatMap((detail) => EMITTED.exec(detail)?.[2] ?? [])
  const positions = new Map(emittedIds.map((id, position) => [id, position]))
  const furthest = new Map<string, { readonly event: string; readonly position: number }>()
  return telemetry.flatMap((detail) => {
    const [, edge = '', event = '', id = ''] = CONSUMED.exec(detail) ?? []
    const position = positions.get(id)
    if (position === undefined) return []
    const before = furthest.get(edge)
    if (before !== undefined && before.position > position)
      return [{ edge, late: event, early: before.event }]
    furthest.set(edge, { event, position })
    return []
  })
}
