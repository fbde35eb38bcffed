/**
 * Which ratios are known well enough to be compared.
 *
 * Intuition: two runs that both lie within 7 % of the truth lie within 15 % of each other. So a run does not stop
 * after a number of rounds but when its ratios are known so well, and says of which they are not.
 *
 * Invariant K1: what is not known is marked, and keeps the run going for as long as it may.
 */
import type { Ratio, Row, Table } from './report.ts'

/**
 * 1.07² is 1.15. Of 100 intervals 5 do not hold the truth, and a run that stops as soon as one is narrow finds more of
 * them: `known.test.ts` counts how often runs lie apart all the same.
 */
export const WITHIN_MAX = 0.07

/** The two ratios of a row, and the words for whom they are taken to. */
export const towards: Readonly<Record<Ratio, string>> = {
  ratioToFloor: 'the floor',
  ratioToBestPeer: 'the best peer',
}

/** Both ratios of a row. */
export const ratioKinds = ['ratioToFloor', 'ratioToBestPeer'] as const satisfies readonly Ratio[]

/** Is this number of the row known well enough? */
export function isKnown({ within }: Row, figure: Ratio | 'value'): boolean {
  return (within?.[figure] ?? Infinity) <= WITHIN_MAX
}

/** Is every compared ratio known? */
export function isSettled(tables: readonly Table[]): boolean {
  return tables
    .filter(({ isCompared }) => isCompared)
    .flatMap(({ rows }) => rows)
    .every((row) => ratioKinds.every((kind) => row[kind] === null || isKnown(row, kind)))
}
