/**
 * Do several runs of one commit say the same? A ratio that is another one in each run is no result.
 *
 * Invariants:
 *   A1. The headline counts, and each measure that is compared.
 *   A2. Every row counts, peers included: a peer that wanders moves our ratio to it.
 *   A3. A ratio counts however wide its interval is: what is left out for being unsure cannot disagree.
 *   A4. The other measures with a column, such as latencies, are counted apart: they are shown, and so is how they move.
 */
import { ratioKinds, towards } from './known.ts'
import type { Ratio, Report, Table } from './report.ts'

/** How far the runs lie apart. */
export interface Agreement {
  readonly runs: number
  /** How many ratios were held against each other. */
  readonly ratios: number
  /** The largest ratio over the smallest, less one, of the row in which they differ most. */
  readonly worstShare: number
  /** That row, in words; empty if nothing is compared. */
  readonly worst: string
  /** Every ratio that moves by more than `APART_MAX`, the worst first. */
  readonly unsteady: readonly string[]
  /** The same of the other measures that have a column. */
  readonly others?: Pick<Agreement, 'ratios' | 'unsteady'>
}

/** Half of what `bench:check` must see. */
export const APART_MAX = 0.15

/** A bound, so that the file of a result can hold it. */
const APART_WHOLLY = 9.99

/** Compares runs of one bench. */
export function agreementOf(reports: readonly Report[]): Agreement {
  const [headline, ...more] = reports[0]?.tables ?? []
  const compared = more.filter(({ isCompared }) => isCompared)
  const others = more.filter(({ isCompared, column }) => !isCompared && column !== undefined)
  const { ratios, unsteady } = agreementIn(others, reports)
  return {
    ...agreementIn(headline === undefined ? [] : [headline, ...compared], reports),
    ...(ratios === 0 ? {} : { others: { ratios, unsteady } }),
  }
}

function agreementIn(tables: readonly Table[], reports: readonly Report[]): Agreement {
  const all = tables
    .flatMap(({ name, unit, rows }) =>
      rows.flatMap((row) =>
        ratioKinds
          .filter(
            (kind) => row[kind] !== null && !(row.role === 'floor' && kind === 'ratioToFloor'),
          )
          .map((kind) => ({
            worst: `${row.name}, ${unit}, to ${towards[kind]}`,
            worstShare: apartBy(reports, name, row.name, kind),
          })),
      ),
    )
    .toSorted((left, right) => right.worstShare - left.worstShare)
  return {
    runs: reports.length,
    ratios: all.length,
    worstShare: 0,
    worst: '',
    ...all[0],
    unsteady: all
      .filter(({ worstShare }) => worstShare > APART_MAX)
      .map(({ worst, worstShare }) => `${worst}: ${(worstShare * 100).toFixed(0)} %`),
  }
}

/** At most `APART_WHOLLY`, which is said where a run has no such ratio, too. */
function apartBy(reports: readonly Report[], table: string, name: string, kind: Ratio): number {
  const found = reports.map(({ tables }) => {
    const row = tables.find((each) => each.name === table)?.rows.find((each) => each.name === name)
    return row?.[kind] ?? Infinity
  })
  const [least, most] = [Math.min(...found), Math.max(...found)]
  return least === most ? 0 : Math.min(APART_WHOLLY, most / least - 1)
}
