/**
 * From samples to a report: one table for each measure, with ratios to the floor and the best peer.
 *
 * Invariants:
 *   P1. The ratio to the best peer is the least of the ratios to all peers, floor, variants and who promises less
 *       left out. So nobody has to be the best one, who would be another one in each run.
 *   P2. The headline's rows stand in `rows`, so that one object answers whoever asks for one number.
 */
import type { Agreement } from './agree.ts'
import type { Bench, Measure, Role } from './bench.ts'
import type { NoiseReport } from './noise.ts'
import type { Measured, Rounds } from './rounds.ts'
import {
  ahead,
  type Estimate,
  exponent,
  located,
  type Sampled,
  spread,
  within,
} from './statistics.ts'

/** The ratios that a row has. */
export type Ratio = 'ratioToFloor' | 'ratioToBestPeer'

/** One subject in one measure. Ratios above 1 mean ahead; `null` where there is nobody to compare with. */
export interface Row {
  readonly name: string
  readonly role: Role
  readonly value: number
  /** Half the distance between the quartiles of the rounds, as a share of `value`. */
  readonly spread: number
  readonly ratioToFloor: number | null
  readonly ratioToBestPeer: number | null
  /** How far each of them may be off in 95 of 100 runs, as a share of it; absent where nobody knows. */
  readonly within?: Readonly<Partial<Record<Ratio | 'value', number>>>
  /** How much there is of what grows, where that is the question. */
  readonly size?: number
}

/** One measure of all subjects. */
export interface Table extends Measure {
  readonly rows: readonly Row[]
  /** The value grows with the size to this power, where the subjects have sizes: 0 is flat, 1 linear. */
  readonly exponent?: number
  /** How far the power may be off in 95 of 100 runs; absent where nobody knows. */
  readonly exponentWithin?: number
}

/** What one run of one bench found. */
export interface Report {
  readonly bench: string
  readonly question: string
  /** Of the headline, as are the rows. */
  readonly unit: string
  readonly rows: readonly Row[]
  readonly tables: readonly Table[]
  readonly rounds: number
  readonly missing: readonly string[]
  readonly noise: NoiseReport
  readonly tookMs: number
  /** Where the bench was run several times. */
  readonly agreement?: Agreement
  /** Where it was measured, once it is kept. */
  readonly at?: Origin & { readonly machine?: string }
}

/** The day and the commit. */
export interface Origin {
  readonly date: string
  readonly commit: string
}

/** Makes the report of a bench. */
export function report(bench: Bench, run: Rounds): Report {
  const tables = tablesOf(bench, run.measured)
  return {
    bench: bench.name,
    question: bench.question,
    unit: bench.measures[0].unit,
    rows: tables[0]?.rows ?? [],
    tables,
    rounds: run.rounds,
    missing: run.missing,
    noise: run.noise,
    tookMs: Math.round(run.tookMs),
  }
}

/** One table for each measure, of what is measured so far. */
export function tablesOf({ measures }: Bench, measured: readonly Measured[]): readonly Table[] {
  return measures.map((measure) => tableOf(measure, measured))
}

interface Series {
  readonly name: string
  readonly role: Role
  readonly size: number | undefined
  /** In the order of the rounds. */
  readonly values: readonly Sampled[]
}

function tableOf(measure: Measure, measured: readonly Measured[]): Table {
  const all = measured
    .map(({ subject: { name, role, size }, samples }): Series => {
      return { name, role, size, values: samples.map((sample) => sample[measure.name]) }
    })
    .filter(({ values }) => values.some((value) => Number.isFinite(value)))
  const rows = all.map((series) => rowOf(measure, series, all))
  return { ...measure, rows, ...growthOf(all) }
}

/** The power is taken in each round, as a ratio is. */
function growthOf(all: readonly Series[]): Pick<Table, 'exponent' | 'exponentWithin'> {
  const sized = all.flatMap(({ size, values }) => (size === undefined ? [] : [{ size, values }]))
  const rounds = sized[0]?.values.keys() ?? []
  const powers = [...rounds]
    .map((round) => exponent(sized.map(({ size, values }) => [size, values[round] ?? Number.NaN])))
    .filter((power) => Number.isFinite(power))
  if (powers.length === 0) return {}
  const { value, low, high } = located(powers)
  const off = Math.max(high - value, value - low)
  return { exponent: rounded(value), ...(off < Infinity ? { exponentWithin: rounded(off) } : {}) }
}

function rowOf({ better }: Measure, series: Series, all: readonly Series[]): Row {
  const { name, role, size, values } = series
  const known = values.filter((value) => value !== undefined)
  const to = (wanted: Role): Estimate =>
    least(
      all
        .filter((other) => other.role === wanted)
        .map((other) => ahead(values, other.values, better)),
    )
  const value = located(known)
  const found = { value, ratioToFloor: to('floor'), ratioToBestPeer: to('peer') }
  const off = Object.entries(found)
    .map(([figure, estimate]) => [figure, within(estimate)] as const)
    .filter(([, share]) => Number.isFinite(share))
    .map(([figure, share]) => [figure, rounded(share)])
  return {
    name,
    role,
    value: rounded(found.value.value),
    spread: rounded(spread(known)),
    ratioToFloor: finite(found.ratioToFloor.value),
    ratioToBestPeer: finite(found.ratioToBestPeer.value),
    within: Object.fromEntries(off),
    ...(size === undefined ? {} : { size }),
  }
}

/** The least of them; `Infinity` of none. */
function least(estimates: readonly Estimate[]): Estimate {
  const some = estimates.filter(({ value }) => !Number.isNaN(value))
  const of = (end: keyof Estimate): number => Math.min(...some.map((estimate) => estimate[end]))
  return { value: of('value'), low: of('low'), high: of('high') }
}

/** Nobody to compare with, or somebody who reached nothing at all. */
function finite(ratio: number): number | null {
  return Number.isFinite(ratio) ? rounded(ratio) : null
}

/** Four digits: more would be noise that looks like knowledge. */
function rounded(value: number): number {
  return Number(value.toPrecision(4))
}
