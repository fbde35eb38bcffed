/**
 * How far our row of a table is ahead of another one, and of the best library.
 *
 * The reported ratio is preferred, because it is taken within each round. Where the other one has reached nothing
 * at all there is none, and the values say it: then we are ahead without a bound.
 */
import type { Row, Table } from './report.ts'
import { lead } from './statistics.ts'

/** The library with the best value, and how far we are ahead of the best. */
export interface Best {
  readonly name: string
  readonly ratio: number
}

/** Our own row, if it was measured. */
export function oursIn({ rows }: Table): Row | undefined {
  return rows.find(({ role }) => role === 'holdfast')
}

/** How far we are ahead of this row; NaN where nobody reached anything. */
export function leadOver({ better }: Table, ours: Row, other: Row): number {
  if (other.role === 'floor' && ours.ratioToFloor !== null) return ours.ratioToFloor
  // Both are taken to the floor, which cancels out.
  if (ours.ratioToFloor && other.ratioToFloor) return ours.ratioToFloor / other.ratioToFloor
  return lead(ours.value, other.value, better)
}

/** How far we are ahead of the best library, or `undefined` where nobody can be compared with. */
export function bestIn(table: Table): Best | undefined {
  const ours = oursIn(table)
  if (ours === undefined) return undefined
  const [best] = table.rows
    .filter(({ role }) => role === 'peer')
    .map((row): Best => ({ name: row.name, ratio: lead(ours.value, row.value, table.better) }))
    .filter(({ ratio }) => !Number.isNaN(ratio))
    .toSorted((left, right) => left.ratio - right.ratio)
  return best && { name: best.name, ratio: ours.ratioToBestPeer ?? best.ratio }
}
