/**
 * Advances the target's sequences past the source's, so that the numbers of a moved key keep
 * increasing and never repeat.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { readStandaloneSequences, type Sequence, type Table } from './catalog.ts'
import { MoveAborted } from './errors.ts'

/** `setval` is not atomic with the read before it, and other buckets draw numbers meanwhile. */
const MARGIN = 1_000

/** Sequences by a label that is the same on every shard, unlike their schemas. */
export type Sequences = ReadonlyMap<string, Sequence>

/** For each label, the number that precedes the sequence's next one. */
export type SequenceValues = ReadonlyMap<string, bigint>

/** Returns the label of the sequence at a position in `Table.sequences`. */
export function labelOf({ declared }: Table, position: number): string {
  return `${declared.name} ${position}`
}

/** Lists the sequences that fill the tables' columns, and those that fill no column of any table. */
export async function listSequences(tx: Transaction, tables: readonly Table[]): Promise<Sequences> {
  const standalone = await readStandaloneSequences(tx)
  return new Map<string, Sequence>([
    ...tables.flatMap((table) =>
      table.sequences.map((each, position) => [labelOf(table, position), each] as const),
    ),
    ...standalone.map((each) => [each.name, each] as const),
  ])
}

/** Reads the values of sequences. Read the source's while the buckets are sealed. */
export async function readSequences(
  tx: Transaction,
  sequences: Sequences,
): Promise<SequenceValues> {
  if (sequences.size === 0) return new Map()
  // `pg_sequence_last_value` is null after RESTART WITH, which would hide a shard's offset.
  const selects = [...sequences.values()].map(
    ({ name, increment }) =>
      `(select last_value::numeric - case when is_called then 0 else ${increment} end from ${name})::text`,
  )
  const { rows } = await tx.application.query<{ value: string }>(
    `select unnest(array[${selects.join(', ')}]) as value`,
  )
  return new Map(
    [...sequences.keys()].map((label, index) => [label, BigInt(rows[index]?.value ?? 0)]),
  )
}

/** Advances by whole increments, which keeps the offsets of interleaved sequences. */
function planAdvances(
  sequences: Sequences,
  own: SequenceValues,
  passed: SequenceValues,
): readonly (Sequence & { readonly wanted: bigint })[] {
  return [...sequences].flatMap(([label, sequence]) => {
    const value = own.get(label)
    if (value === undefined) return []
    const gap = (passed.get(label) ?? value) - value
    if (gap <= 0n) return []
    const increment = BigInt(sequence.increment)
    return { ...sequence, wanted: value + (gap / increment + BigInt(MARGIN)) * increment }
  })
}

/** Describes the target's sequences that would have almost no numbers left after they are advanced. */
export function findExhausted(
  sequences: Sequences,
  own: SequenceValues,
  passed: SequenceValues,
): readonly string[] {
  return planAdvances(sequences, own, passed).flatMap(({ name, increment, max, wanted }) =>
    max === null || wanted + BigInt(MARGIN) * BigInt(increment) <= BigInt(max)
      ? []
      : `the target's sequence ${name} must be advanced past the source's, to ${wanted}, which would use up its MAXVALUE of ${max}. Raise that limit. To keep the shards' numbers apart, give them the same INCREMENT BY and different offsets instead of ranges`,
  )
}

/** @throws MoveAborted if that would exhaust a sequence. It then changes none. */
export async function advanceSequences(
  tx: Transaction,
  sequences: Sequences,
  passed: SequenceValues,
): Promise<void> {
  const own = await readSequences(tx, sequences)
  const exhausted = findExhausted(sequences, own, passed)
  if (exhausted.length > 0) throw new MoveAborted(exhausted.join('; '))
  const behind = planAdvances(sequences, own, passed)
  if (behind.length === 0) return
  // The sequence may have passed the margin since it was read, and must never go back.
  await tx.query(
    `select setval(seqrelid, least(seqmax, wanted)::bigint)
     from unnest($1::text[], $2::numeric[]) as behind(name, wanted)
     join pg_sequence on seqrelid = name::regclass
     where coalesce(pg_sequence_last_value(seqrelid) + ${MARGIN / 2}::numeric * seqincrement < wanted, true)`,
    [behind.map(({ name }) => name), behind.map(({ wanted }) => String(wanted))],
  )
}
