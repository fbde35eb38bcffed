/**
 * Events that were heard in another order than they were said: only those of one key keep theirs.
 */
import type { Step } from '../trace.ts'

/** An event that came before one that had been said earlier. */
export interface Overtaken {
  /** `warehouse>shop`. */
  readonly edge: string
  /** What was said first, and heard second. */
  readonly late: string
  readonly early: string
}

const EMITTED = /^fact=emitted event=(\S+) id=(\S+) /
const CONSUMED = /^fact=consumed edge=(\S+) event=(\S+) id=(\S+) duplicate=false/

/** Each event that was overtaken, in the order in which they were heard at last. */
export function overtakenIn(steps: readonly Step[]): readonly Overtaken[] {
  const facts = steps.filter(({ kind }) => kind === 'fact').map(({ detail }) => detail)
  const said = facts.flatMap((detail) => EMITTED.exec(detail)?.[2] ?? [])
  const places = new Map(said.map((id, place) => [id, place]))
  const furthest = new Map<string, { readonly event: string; readonly place: number }>()
  return facts.flatMap((detail) => {
    const [, edge = '', event = '', id = ''] = CONSUMED.exec(detail) ?? []
    const place = places.get(id)
    if (place === undefined) return []
    const before = furthest.get(edge)
    if (before !== undefined && before.place > place)
      return [{ edge, late: event, early: before.event }]
    furthest.set(edge, { event, place })
    return []
  })
}
