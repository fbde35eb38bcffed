/**
 * Compares the rows of buckets on two shards. The servers compute the checksums, so no rows reach
 * the mover.
 *
 * A checksum covers the text form of whole rows. `to_jsonb` would not tell a JSON null from an SQL
 * null, or one spelling of a `json` value from another.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { type ForeignKey, inBuckets, type Table } from './catalog.ts'
import { MoveAborted } from './errors.ts'

/** A shard's tables, and a transaction with pinned settings in which the buckets do not change. */
export interface Snapshot {
  readonly tx: Transaction
  readonly tables: readonly Table[]
}

/** Returns the number of rows. @throws MoveAborted if they differ, or if a reference would break. */
export async function verify(
  source: Snapshot,
  target: Snapshot,
  buckets: readonly number[],
): Promise<number> {
  let total = 0
  for (const table of source.tables) {
    const copy = target.tables.find(({ declared }) => declared === table.declared) ?? table
    const [expected, actual] = await Promise.all([
      checksum(source.tx, table, buckets),
      checksum(target.tx, copy, buckets),
    ])
    if (expected.sum !== actual.sum) {
      throw new MoveAborted(
        `the copy of ${table.name} differs from the original (rows: ${actual.rows} and ${expected.rows}). Look for a program that writes to these buckets without Holdfast, or a handler that writes to another key's rows`,
      )
    }
    total += expected.rows
  }
  await Promise.all([source, target].map((snapshot) => verifyReferences(snapshot, buckets)))
  return total
}

/** Returns an aggregate of `row` that does not depend on the order of the rows. */
export function checksumSql(row: string): string {
  const hash = `encode(sha256(convert_to(${row}::text, 'UTF8')), 'hex')`
  return `concat(count(*), '/', sum(('x' || left(${hash}, 16))::bit(64)::bigint))`
}

async function checksum(
  tx: Transaction,
  table: Table,
  buckets: readonly number[],
): Promise<{ readonly rows: number; readonly sum: string }> {
  const { rows } = await tx.application.query<{ rows: string; sum: string }>(
    `select count(*)::text as rows, ${checksumSql('row(moved.*)')} as sum
     from ${table.name} as moved where ${inBuckets(table, buckets)}`,
  )
  return { rows: Number(rows[0]?.rows), sum: rows[0]?.sum ?? '' }
}

/** The copy and the clean-up may skip foreign key checks, so this makes them in advance. @throws MoveAborted */
export async function verifyReferences(
  { tx, tables }: Snapshot,
  buckets: readonly number[],
): Promise<void> {
  for (const child of tables) {
    const names = [child.name, ...child.leaves]
    for (const key of child.foreignKeys.filter((each) => names.includes(each.child))) {
      const parent = tables.find(({ name, leaves }) => [name, ...leaves].includes(key.parent))
      const { rows } = await tx.application.query(selectBroken(key, child, parent, buckets))
      if (rows.length === 0) continue
      throw new MoveAborted(
        parent === undefined
          ? `rows of ${child.name} reference rows of ${key.parent} that the target lacks (${key.name}). A table that is not sharded needs the same rows on every shard`
          : `rows of ${child.name} reference rows of ${key.parent} in another bucket (${key.name}). Move both buckets together, or remove the references`,
      )
    }
  }
}

function selectBroken(
  key: ForeignKey,
  child: Table,
  parent: Table | undefined,
  buckets: readonly number[],
): string {
  const withFlag = (name: string, table: Table): string =>
    `(select *, ${inBuckets(table, buckets)} as holdfast_moves from ${name})`
  if (parent !== undefined) {
    return `select 1 from ${withFlag(key.child, child)} as child
      join ${withFlag(key.parent, parent)} as parent on ${key.matches}
      where child.holdfast_moves <> parent.holdfast_moves limit 1`
  }
  const isSet = key.childColumns.map((column) => `child.${column} is not null`).join(' and ')
  return `select 1 from ${key.child} as child where ${inBuckets(child, buckets)} and ${isSet}
    and not exists (select from ${key.parent} as parent where ${key.matches}) limit 1`
}
