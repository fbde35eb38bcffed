/**
 * Saves and rewinds sequence values for replay. ROLLBACK does not affect sequences, so a replayed
 * statement would otherwise get different values.
 *
 * Invariants:
 *   only-replays-reuse-sequence-values: A sequence value is issued twice only to a replay of the statement that first
 *     received it.
 *   only-updatable-sequences-change: Only sequences that the transaction may update are changed, because any error
 *     would abort it.
 */
import type { QueryRunner } from './execute.ts'
import type { SequenceValues } from './transaction-state.ts'

const SEQUENCE_VALUES_SQL = `
  select seqrelid::int as id, last_value + case when is_called then seqincrement else 0 end as next
  from pg_sequence, pg_get_sequence_data(seqrelid)
  where has_sequence_privilege(seqrelid, 'update') and current_setting('transaction_read_only') = 'off'`

// With `false`, the value becomes the next one issued and the session's `currval` is unchanged.
const REWIND_SQL = `
  select setval(was.id::oid::regclass, was.next, false) from unnest($1::int[], $2::bigint[]) as was (id, next)`

const CATCH_UP_SQL = `${REWIND_SQL}, (${SEQUENCE_VALUES_SQL}) as now where now.id = was.id and now.next < was.next`

/** Reads the next value of each sequence. */
export function readSequenceValues(run: QueryRunner): SequenceValues {
  return run({ text: SEQUENCE_VALUES_SQL, params: [] }).rows
}

/**
 * Runs `action` with the sequences rewound to `values`. Afterward, no sequence is behind its
 * previous position (only-replays-reuse-sequence-values).
 */
export function withSequenceValues<T>(
  run: QueryRunner,
  values: SequenceValues,
  action: () => T,
): T {
  if (values.length === 0) return action()
  const moved = new Set(values.map(({ id }) => id))
  const before = readSequenceValues(run).filter(({ id }) => moved.has(id))
  run({ text: REWIND_SQL, params: toColumns(values) })
  const result = action()
  run({ text: CATCH_UP_SQL, params: toColumns(before) })
  return result
}

/** Sets the sequences back to `values`. Call it only if no value issued since then is in use. */
export function rewindSequences(run: QueryRunner, values: SequenceValues): void {
  if (values.length > 0) run({ text: REWIND_SQL, params: toColumns(values) })
}

function toColumns(values: SequenceValues): readonly unknown[] {
  return ['id', 'next'].map((name) => values.map((row) => row[name]))
}
