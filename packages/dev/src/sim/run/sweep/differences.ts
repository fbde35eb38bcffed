/**
 * Compares the result of a disturbed run with the results that would be right.
 *
 * A result is the rows of every table and the effects at every vendor. After a fault, it must equal one reference.
 * After a race or a deploy, it is compared column by column, because work can rightly be halfway through.
 */
import type { JsonObject } from '../../../map/index.ts'
import {
  compareData,
  type Difference,
  findNoise,
  formatNormalized,
  normalize,
} from '../../checks/data/compare.ts'
import { namesBookkeeping, namesCounter, namesId, toWords } from '../../checks/data/names.ts'
import { identifyRow, type Snapshot, subtract, type Table } from '../../checks/data/snapshot.ts'
import { type Allow, isCallAllowed } from '../../checks/verdict/allow.ts'
import { EPOCH_MS } from '../../kernel/process.ts'
import { listLeaves, mapLeaves } from './json-leaves.ts'
import type { Played, State } from './play.ts'
import { isMessage, listEffects, toRow } from './vendor-calls.ts'

/** The effects at a vendor are the table with this suffix. */
export const VENDOR_SUFFIX = '.requests'

const DAY_MS = 86_400_000

/** Compares the runs of one disturbance. */
export class Comparer {
  /** The tables and columns that differ between two undisturbed runs. */
  readonly noise: Set<string> = new Set()
  readonly #allow: Allow
  readonly #data = new WeakMap<State, Snapshot>()

  constructor(allow: Allow = {}) {
    this.#allow = allow
  }

  /** Ignores from now on whatever differs between two runs of the same requests. */
  learnNoise(one: State, other: State): void {
    const [ours = new Map(), theirs = new Map()] = [one, other].map((each) =>
      mapRows(this.#read(each), (row) => Object(normalize(row))),
    )
    const differing = compareData(ours, theirs, new Set(this.#allow.data)).map(({ table }) => table)
    const serial = [...one.rows].flatMap(([table, own]) =>
      own.serial.map((column) => `${table}.${column}`),
    )
    // A stub that fails at random can expose a repeated effect in an undisturbed run, which must not excuse it.
    const vendors = differing.filter((table) => !one.rows.has(table))
    for (const name of minus(findNoise(ours, theirs), [...serial, ...vendors]))
      if (differing.some((table) => `${name}.`.startsWith(`${table}.`))) this.noise.add(name)
  }

  compare(actual: Played, reference: Played): readonly Difference[] {
    const ignored = new Set([...(this.#allow.data ?? []), ...this.noise, ...actual.oversized])
    return compareData(this.#read(actual), this.#read(reference), ignored)
  }

  /** Returns the tables that the closest order does not explain. `alone` is the run without the second request. */
  findRaced(actual: Played, orders: readonly Played[], alone: Played): readonly string[] {
    const results = orders.map((order) =>
      this.#listUnexplained(actual, [order], (part) => {
        const [ours, theirs] = [this.#values(actual, part), this.#values(order, part)]
        const [extra, missing] = [minus(ours, theirs), minus(theirs, ours)]
        if (extra.length + missing.length === 0) return true
        // A request cannot take back what was done before it arrived, nor stop a message that is on its way.
        const { rows, vendorCalls, commits } = actual.atArrival ?? alone
        const done = vendorCalls.filter((each) => !isMessage(each))
        const past = {
          rows,
          commits,
          vendorCalls: [...done, ...alone.vendorCalls.filter(isMessage)],
        }
        if (minus(extra, minus(this.#values(past, part), theirs)).length > 0) return false
        if (part.column === undefined) return missing.length === 0
        const isQuantity = missing.some((each) => /^-?\d/.test(each)) && !namesCounter(part.column)
        const isContested = [actual, order].some((each) => isOverwrittenLast(each, part))
        return missing.length <= extra.length && !isQuantity && !isContested
      }),
    )
    return results.reduce((best, each) => (each.length < best.length ? each : best))
  }

  /** Returns the tables with a value that neither release writes, or without one that both write. */
  findMixed(actual: Played, releases: readonly Played[]): readonly string[] {
    return this.#listUnexplained(actual, releases, (part) => {
      const ours = this.#values(actual, part)
      const [one = [], other = one] = releases.map((each) => this.#values(each, part))
      const [either, both] = [[...one, ...minus(other, one)], minus(one, minus(one, other))]
      const isBetween = (ours.length - one.length) * (ours.length - other.length) <= 0
      return isBetween && minus(ours, either).length + minus(both, ours).length === 0
    })
  }

  #listUnexplained(
    actual: Played,
    references: readonly Played[],
    isExplained: (part: Part) => boolean,
  ): readonly string[] {
    const [first = [], ...others] = references.map((each) => this.compare(actual, each))
    return first
      .filter(({ table }) => others.every((own) => own.some((each) => each.table === table)))
      .filter(
        (difference) =>
          difference.repeatsNumber === true ||
          !this.#listParts(actual, difference).every(isExplained),
      )
      .map(({ table }) => table)
  }

  #listParts({ rows }: Played, { table, actual, expected }: Difference): readonly Part[] {
    const { serial } = rows.get(table) ?? {}
    if (serial === undefined) return [{ table }]
    const columns = Object.keys(actual[0] ?? expected[0] ?? {}).filter(
      (column) =>
        !serial.includes(column) && !namesBookkeeping(column) && !this.#isIgnored(table, column),
    )
    // The column without a name stands for the number of rows.
    return ['', ...columns].map((column) => ({ table, column }))
  }

  #values(state: State, { table, column }: Part): readonly string[] {
    const select = (row: JsonObject): unknown =>
      column === undefined
        ? Object.fromEntries(Object.entries(row).filter(([name]) => !this.#isIgnored(table, name)))
        : (row[column] ?? null)
    return (this.#read(state).get(table)?.rows ?? []).map((row) => formatNormalized(select(row)))
  }

  #isIgnored(table: string, column: string): boolean {
    const name = `${table}.${column}`
    return this.noise.has(name) || this.#allow.data?.includes(name) === true
  }

  #read(state: State): Snapshot {
    return this.#data.getOrInsertComputed(state, () => toData(state, this.#allow))
  }
}

/** True if the same rows hold another total of something, such as stock or money. */
export function isQuantityOff({ actual, expected }: Difference): boolean {
  return (
    actual.length === expected.length &&
    Object.entries(actual[0] ?? {}).some(([column, value]) => {
      if (
        typeof normalize(value) !== 'number' ||
        [namesId, namesCounter, namesBookkeeping].some((names) => names(column))
      )
        return false
      const [ours, theirs] = [actual, expected].map((rows) =>
        rows.reduce((sum, row) => sum + Number(row[column]), 0),
      )
      return ours !== theirs
    })
  )
}

/**
 * True if held background work has replaced a status that was set for a later request. Such work may lose a contest,
 * as if its request had come second. But that request was acknowledged first, so it must not have the last word.
 */
export function overwritesNewerState({ commits, disturbed, rows }: Played): boolean {
  if (disturbed?.phase !== 'work') return false
  const newer = new Set<string>()
  for (const { place, changes } of commits.filter(({ atUs }) => atUs > disturbed.atUs)) {
    const cells = changes.flatMap(({ table, before, after = {} }) =>
      Object.keys(after)
        .filter((column) => isStatus(column, after[column]) && before?.[column] !== after[column])
        .map(
          (column) => `${table} ${identifyRow(rows.get(table) ?? { key: [] }, after)} ${column}`,
        ),
    )
    if (place.traceId !== disturbed.traceId) for (const cell of cells) newer.add(cell)
    else if (place.phase === 'work' && cells.some((cell) => newer.has(cell))) return true
  }
  return false
}

/** Quantities add up in any order, and every write has another time or ID. */
function isStatus(column: string, value: unknown): boolean {
  return /string|boolean/.test(typeof value) && normalize(value) === value && !namesId(column)
}

/** A column, or all effects at a vendor. */
interface Part {
  readonly table: string
  readonly column?: string
}

function minus(items: readonly string[], others: readonly string[]): readonly string[] {
  return subtract(items, others, String)
}

/** True if a value in the column was replaced or deleted once the run's last request had been sent. */
function isOverwrittenLast({ commits, sent }: Played, { table, column = '' }: Part): boolean {
  return commits
    .filter(({ atUs }) => atUs >= (sent.at(-1)?.sentAtUs ?? 0))
    .flatMap(({ changes }) => changes)
    .filter((change) => change.table === table && change.before !== undefined)
    .some(
      ({ before, after }) => JSON.stringify(before?.[column]) !== JSON.stringify(after?.[column]),
    )
}

function toData({ rows, vendorCalls, commits }: State, allow: Allow): Snapshot {
  const effects = listEffects(vendorCalls).filter(({ name }) => !isCallAllowed(allow, name))
  const vendors = [...Map.groupBy(effects, ({ vendor }) => vendor)].map(
    ([vendor, own]) =>
      [vendor + VENDOR_SUFFIX, { rows: own.map(toRow), key: [], serial: [] }] as const,
  )
  // A fake often counts its IDs, as in `ch_2`, so they depend on the order of the calls.
  const issued = new Set(
    vendorCalls.flatMap(({ input, output }) => minus(listWords(output), listWords(input))),
  )
  const hide = (leaf: unknown): unknown =>
    typeof leaf === 'string'
      ? leaf.replaceAll(/[\w-]+/g, (word) => (issued.has(word) ? '<id>' : word))
      : leaf
  const all = new Map<string, Table>(
    [...rows, ...vendors, ...listExtensions(commits, allow)].filter(
      ([, table]) => !holdsSessions(table),
    ),
  )
  return issued.size === 0 ? all : mapRows(all, (row) => Object(mapLeaves(row, hide)))
}

/**
 * Times are not compared, but a deadline that is extended, such as `paid_until`, is a quantity. Each such column
 * becomes a table that has the number of days which were added to it.
 */
function listExtensions(
  commits: State['commits'],
  allow: Allow,
): readonly (readonly [string, Table])[] {
  const added = new Map<string, number>()
  for (const { atUs, changes } of commits)
    for (const { table, before = {}, after = {} } of changes.filter(
      (each) => !allow.data?.includes(each.table),
    ))
      for (const column of Object.keys(before).filter(
        (each) => normalize(before[each]) === '<time>',
      )) {
        const [from, to] = [Date.parse(String(before[column])), Date.parse(String(after[column]))]
        const name = `${table}.${column}`
        if (Math.min(from, to) > EPOCH_MS + atUs / 1_000 + DAY_MS / 2)
          added.set(name, (added.get(name) ?? 0) + (to - from) / DAY_MS)
      }
  return [...added]
    .filter(([, days]) => Math.round(days) !== 0)
    .map(([name, days]) => [name, { rows: [{ daysAdded: Math.round(days) }], key: [], serial: [] }])
}

/**
 * express-session and Better Auth store a session apart from other writes. If that fails, the user only signs
 * in again.
 */
function holdsSessions({ rows: [row = {}] }: Table): boolean {
  return [
    ['sid', 'sess'],
    ['token', 'ip_address', 'user_agent'],
  ].some((names) => names.every((name) => Object.keys(row).map(toWords).includes(name)))
}

function listWords(value: unknown): readonly string[] {
  return listLeaves(value)
    .map(([, leaf]) => String(leaf))
    .filter((each) => /^[a-z][\w-]*\d[\w-]*$/i.test(each))
}

function mapRows(data: Snapshot, change: (row: JsonObject) => JsonObject): Snapshot {
  return new Map(
    [...data].map(([name, table]) => [name, { ...table, rows: table.rows.map(change) }]),
  )
}
