/**
 * Two results of one bench: is Holdfast less far ahead than it was?
 *
 * Intuition: who has become slower has fallen back behind everybody, and whoever had a good day is alone with it.
 * So what counts is how far a row has fallen behind the floor and all peers, in the mean: each of them wanders by
 * a tenth from run to run, and ten of them together by a thirtieth.
 *
 * Invariants:
 *   G1. Only ratios are compared, never figures: they were measured on different days, perhaps on
 *       different machines.
 *   G2. A row that has fallen by more than `SLOWER_MAX` is a regression, and no smaller fall is.
 *   G3. A table or row that is missing now is not silently fine: it is named.
 *   G4. What looks worse is measured again, and both measurements count: one bad minute is no regression.
 *   G5. A fall counts only beyond what the row's ratio to the floor may be off, then and now. Errors that know nothing of each
 *       other add up as the sides of a right angle do, and the mean of two measurements is off by less than each.
 */
import { ratioKinds } from './known.ts'
import type { Report, Row, Table } from './report.ts'
import { percent } from './text.ts'

/** Two runs of one commit agree within it, and a call path that is 30 % slower lies beyond. */
const SLOWER_MAX = 1.15
/** From here on it is worth a second measurement. */
const SUSPECT = 1.1

/** A row can be compared if a fall by so much would be seen. */
const SEEN = 1.3

/** What has become worse since `before`, in sentences; empty if nothing has. `measure` is asked once or twice. */
export async function check(
  before: Report,
  measure: () => Promise<Report>,
): Promise<readonly string[]> {
  const first = await measure()
  // A second one is worth its time if it would count, were it like the first.
  if (regressions(before, [first, first], SUSPECT).length === 0) return []
  return regressions(before, [first, await measure()])
}

/** What has become worse, by all measurements of now together. */
export function regressions(
  { bench, tables }: Report,
  now: readonly Report[],
  slowerMax: number = SLOWER_MAX,
): readonly string[] {
  return tables
    .filter(({ isCompared }) => isCompared)
    .flatMap((table) => {
      const same = now.flatMap((report) => report.tables.filter(({ name }) => name === table.name))
      const title = `${bench}, ${table.unit}`
      if (same.length === 0) return [`${title}: is no longer measured`]
      return inTable(table, same, slowerMax).map((line) => `${title}: ${line}`)
    })
}

function inTable(before: Table, now: readonly Table[], slowerMax: number): readonly string[] {
  return before.rows.filter(isOurs).flatMap((row) => {
    const same = now.flatMap(({ rows }) => rows.filter(({ name }) => name === row.name))
    if (same.length === 0) return [`${row.name} is no longer measured`]
    const fallen = now.flatMap((table) => fallenBehind(row.name, before, table))
    const by = middle(fallen)
    // Of nothing to compare with the middle is no number, and no number is above the bound.
    if (!(by > Math.max(slowerMax, 1 + offBy(row, same)))) return []
    return [
      `${row.name} is ${percent(by - 1)} worse against the floor and the peers, ${references(before).length} in all`,
    ]
  })
}

/** How far a row of ours has fallen behind each of the others: 1.3 is 30 %. */
function fallenBehind(name: string, before: Table, now: Table): readonly number[] {
  return references(before).flatMap((other) => {
    const [was, is] = [before, now].map((table) => aheadOf(other.name, name, table))
    return was === undefined || is === undefined ? [] : [was / is]
  })
}

/** By what part of itself a fall may be off, from one measurement then to all of now together. */
function offBy(before: Row, now: readonly Row[]): number {
  const [was, ...is] = [before, ...now].map(({ within }) => within?.ratioToFloor ?? Infinity)
  return Math.hypot(was ?? Infinity, Math.hypot(...is) / now.length)
}

/** How far a row is ahead of another. */
function aheadOf(other: string, name: string, { rows }: Table): number | undefined {
  const [own, beside] = [name, other].map((each) => rows.find((row) => row.name === each))
  if (own === undefined || beside === undefined) return undefined
  // Both are taken to the same third one, who cancels out.
  for (const kind of ratioKinds) {
    const ratio = (own[kind] ?? Number.NaN) / (beside[kind] ?? Number.NaN)
    if (ratio > 0 && ratio < Infinity) return ratio
  }
  return undefined
}

function references({ rows }: Table): readonly Row[] {
  return rows.filter(({ role }) => role === 'floor' || role === 'peer')
}

/** How many figures of ours `bench:check` can compare with this report, and how many there are in all. */
export function comparable({ tables }: Report): readonly [known: number, all: number] {
  const own = tables
    .filter((table) => table.isCompared && references(table).length > 0)
    .flatMap(({ rows }) => rows.filter(isOurs))
  return [own.filter((row) => 1 + offBy(row, [row, row]) <= SEEN).length, own.length]
}

function isOurs({ role }: Row): boolean {
  return role === 'holdfast' || role === 'variant'
}

/** The geometric mean: that of twice as far ahead and of half as far is as far. */
function middle(ratios: readonly number[]): number {
  return Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length)
}
