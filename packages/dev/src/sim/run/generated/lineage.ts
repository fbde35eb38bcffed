/**
 * Works out which earlier steps a step depends on, so that it can be repeated without the others.
 *
 * This is a dynamic slice (Korel and Laski, 1988). A statement is taken to have read the rows of its
 * tables that have one of its parameters. That is a guess, so `campaign.ts` falls back to all earlier
 * writes if a step then ends differently.
 */
import type { JsonObject } from '../../../map/index.ts'
import { listQuantities } from '../../checks/data/compare.ts'
import { namesId, namesReservation, namesState, toWords } from '../../checks/data/names.ts'
import { identifyRow, type RowChange } from '../../checks/data/snapshot.ts'
import { listLeaves } from '../../requests/json-leaves.ts'
import { PASSWORD } from '../../requests/session.ts'
import { listDependencies } from '../../requests/step.ts'
import { type Activity, LITERAL } from './activity.ts'
import { type Baseline, hasEffect } from './player.ts'

/** A row that steps have written. */
interface WrittenRow {
  readonly writes: { readonly stepId: number; readonly change: RowChange }[]
  /** The values by which a statement can select it. */
  names: readonly string[]
  isDeleted: boolean
}

type Condition = readonly [column: string, value: string]

/** A list shows as much with two rows as with all. */
const QUERY_ROWS_MAX = 2

const PLAIN_INSERT = /^\s*insert\b(?![^]*\b(?:select|conflict)\b)/i

/** Describes what a change has done to the state of a row. Other text, numbers and times do not count. */
export function describeTransition({ table, before, after }: RowChange): string {
  if (after === undefined) return `${table} deleted`
  const states = Object.entries(after).flatMap(([column, value]) => {
    if (before === undefined) return namesState(column) ? `${column}=${String(value)}` : []
    if (before[column] === value) return []
    if (typeof value === 'boolean' || namesState(column)) return `${column}=${String(value)}`
    const isEvent =
      /_(?:at|by|id)$/.test(toWords(column)) && (before[column] === null || value === null)
    return isEvent ? `${column} ${value === null ? 'cleared' : 'set'}` : []
  })
  return [table, before === undefined ? 'inserted' : 'updated', ...states].join(' ')
}

/** Lists the tables that a step's statements have read, each with the values by which they may have selected rows. */
export function listReads(
  { turn }: Baseline,
  statements: Activity['statements'] = turn.activity.statements,
): ReadonlyMap<string, ReadonlySet<string>> {
  const reads = new Map<string, Set<string>>()
  for (const { database, text, params = [] } of statements) {
    if (PLAIN_INSERT.test(text)) continue
    const words = new Set(text.toLowerCase().match(/\w+/g))
    const values = [...params, ...(text.match(LITERAL) ?? [])].flatMap((each) =>
      String(each).split(/[{},"']/),
    )
    for (const table of turn.before.keys())
      if (table.startsWith(`${database}.`) && words.has(table.replace(/.*\./, '').toLowerCase()))
        reads.set(table, new Set([...(reads.get(table) ?? []), ...values]))
  }
  // The framework reads a stream before it appends to it.
  for (const { table, after = {} } of turn.changes)
    if (table.endsWith('.streams') && !reads.has(table))
      reads.set(table, new Set(listNames(after, [])))
  return reads
}

/** Made-up values have digits, whereas the values of an enumeration, which many rows share, have none. */
function listNames(row: JsonObject, key: readonly string[]): readonly string[] {
  return Object.entries(row)
    .filter(
      ([column, value]) =>
        key.includes(column) || namesId(column) || (typeof value === 'string' && /\d/.test(value)),
    )
    .flatMap(([, value]) =>
      typeof value === 'string' || typeof value === 'number' ? String(value) : [],
    )
}

/** Lists the IDs that a statement on one table requires. Small numbers are the IDs of many things, so their columns matter. */
function listConditions({
  text,
  params = [],
}: Activity['statements'][number]): readonly Condition[] {
  const [, where = '', ...more] = text.split(/\bwhere\b/i)
  if (more.length > 0 || /\b(?:or|not|join|union|with|using)\b|\(\s*select\b/i.test(text)) return []
  // An insert conflicts with a row that has its IDs.
  const [, columns = '', values = ''] =
    /^\s*insert\b[^(]*\(([^()]*)\)\s*values\s*\(([^()]*)\)\s*on\b/i.exec(text) ?? []
  const inserted = columns.split(',').map((each, index) => `${each}=${values.split(',')[index]}`)
  return [...(columns === '' ? where : inserted.join()).matchAll(/(\w+)"?\s*=\s*\$(\d+)/g)]
    .map(([, column = '', index]): Condition => [column, String(params[Number(index) - 1])])
    .filter(([column, value]) => namesId(column) && /^\d+$/.test(value))
}

function mayHaveMet({ writes }: WrittenRow, conditions: readonly Condition[]): boolean {
  return writes
    .flatMap(({ change: { before, after } }) => [before ?? [], after ?? []].flat())
    .some((row) =>
      conditions.every(([column, value]) => !(column in row) || String(row[column]) === value),
    )
}

/** A step that has succeeded needs the changes of state and the supplies, but no change of a text and no earlier use. */
function mayMatter(change: RowChange, played: Baseline): boolean {
  if (!hasEffect(played) || describeTransition(change) !== `${change.table} updated`) return true
  const own = played.turn.changes.flatMap(listQuantities)
  return listQuantities(change).some(({ table, column, from, to }) => {
    const same = own.find((each) => each.table === table && each.column === column)
    return to > from && (same === undefined ? !namesReservation(column) : same.to < same.from)
  })
}

/** The dependencies among the steps of one run. */
export class Lineage {
  readonly #needs = new Map<number, ReadonlySet<number>>()
  readonly #rows = new Map<string, Map<string, WrittenRow>>()
  /** The step that first sent each made-up value. */
  readonly #origins = new Map<unknown, number>()
  readonly #superseded = new Set<number>()

  /** True if a later step has deleted a row that this one wrote, or has changed its state. */
  isSuperseded(stepId: number): boolean {
    return this.#superseded.has(stepId)
  }

  /** Returns these steps and everything that they need. */
  close(ids: readonly number[]): readonly number[] {
    return [...new Set(ids.flatMap((each) => [each, ...(this.#needs.get(each) ?? [])]))]
  }

  /** Adds the latest step, and returns everything that it needs, in order. It surely needs `given`. */
  add(played: Baseline, given: readonly number[]): readonly number[] {
    const { id, input } = played.step
    const madeUp = listLeaves(input)
      .map(([, value]) => value)
      .filter(
        (each) =>
          typeof each === 'string' && each !== PASSWORD && /^(?!\d{4}-\d\d-).*\d/.test(each),
      )
    const origins = madeUp.flatMap((each) => this.#origins.get(each) ?? [])
    const needs = new Set(this.close([...given, ...listDependencies(input), ...origins]))
    const include = (writes: WrittenRow['writes']): void => {
      for (const each of this.close(writes.map(({ stepId }) => stepId))) needs.add(each)
    }
    const rows = this.#listRowsRead(played)
    for (const { writes, isDeleted } of rows)
      if (!isDeleted) include(writes.filter(({ change }) => mayMatter(change, played)))
    // A row that one of those steps has inserted must be gone again.
    for (const { writes, isDeleted } of rows)
      if (isDeleted && writes.some(({ stepId }) => needs.has(stepId))) include(writes)
    this.#needs.set(id, needs)
    for (const value of hasEffect(played) ? madeUp : [])
      if (!this.#origins.has(value)) this.#origins.set(value, id)
    for (const change of played.turn.changes) this.#write(played, change)
    return [...needs].toSorted((one, other) => one - other)
  }

  #listRowsRead(played: Baseline): readonly WrittenRow[] {
    const reads = [...listReads(played)]
    const select = (joined: ReadonlySet<string>): readonly WrittenRow[] =>
      reads.flatMap(([table, values]) => {
        const all = [...(this.#rows.get(table)?.values() ?? [])]
        const isWhole = ![...values].some((each) => /\d/.test(each))
        const conditions = played.turn.activity.statements
          .filter((each) => listReads(played, [each]).has(table))
          .map(listConditions)
        const found = all
          .filter(
            ({ names }) => isWhole || names.some((each) => values.has(each) || joined.has(each)),
          )
          .filter(
            (row) => conditions.length === 0 || conditions.some((each) => mayHaveMet(row, each)),
          )
        return played.step.endpoint.isQuery || isWhole ? found.slice(-QUERY_ROWS_MAX) : found
      })
    const changed = played.turn.changes.flatMap((change) => {
      const { table, before } = change
      return (before && this.#rows.get(table)?.get(this.#identify(played, table, before))) ?? []
    })
    // A join reaches the rows that refer to those which the parameters select.
    const hasJoin = played.turn.activity.statements.some(({ text }) => /\bjoin\b/i.test(text))
    const direct = select(new Set())
    return [
      ...changed,
      ...(hasJoin ? select(new Set(direct.flatMap(({ names }) => names[0] ?? []))) : direct),
    ]
  }

  #identify({ turn }: Baseline, table: string, row: JsonObject): string {
    return identifyRow(turn.after.get(table) ?? { key: [] }, row)
  }

  #write(played: Baseline, change: RowChange): void {
    const { table, before, after } = change
    const rows = this.#rows.get(table) ?? new Map<string, WrittenRow>()
    const values = after ?? before ?? {}
    const oldKey = this.#identify(played, table, before ?? values)
    const row = rows.get(oldKey) ?? { writes: [], names: [], isDeleted: false }
    if (before !== undefined && describeTransition(change) !== `${table} updated`)
      for (const { stepId } of row.writes) this.#superseded.add(stepId)
    row.writes.push({ stepId: played.step.id, change })
    row.names = listNames(values, played.turn.after.get(table)?.key ?? [])
    row.isDeleted = after === undefined
    rows.delete(oldKey)
    this.#rows.set(table, rows.set(this.#identify(played, table, values), row))
  }
}
