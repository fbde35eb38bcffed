/**
 * How far the sequences of a database have got, and the way back: they know no ROLLBACK, so that what is
 * done again would otherwise get other numbers.
 *
 * Invariants:
 *   Q1. Nobody gets a number that was given before, but for whoever does again what he got it for.
 *   Q2. Only those are moved that the transaction itself may move: it ends if PostgreSQL refuses anything.
 */
import type { Run } from './execute.ts'

/** The next number of each sequence. */
export type Places = readonly Readonly<Record<string, unknown>>[]

const PLACES = `
  select seqrelid::int as id, last_value + case when is_called then seqincrement else 0 end as next
  from pg_sequence, pg_get_sequence_data(seqrelid)
  where has_sequence_privilege(seqrelid, 'update') and current_setting('transaction_read_only') = 'off'`

// With `false` a number is the next one to be given, and the session's `currval` stays what it is.
const GO_BACK = `
  select setval(was.id::oid::regclass, was.next, false) from unnest($1::int[], $2::bigint[]) as was (id, next)`

const CATCH_UP = `${GO_BACK}, (${PLACES}) as now where now.id = was.id and now.next < was.next`

/** Where the sequences are now. */
export function placesOf(run: Run): Places {
  return run({ text: PLACES, params: [] }).rows
}

/** Does `work` as if the sequences were at these places. Afterwards none is behind where it was (Q1). */
export function withPlaces<T>(run: Run, places: Places, work: () => T): T {
  if (places.length === 0) return work()
  const moved = new Set(places.map(({ id }) => id))
  const before = placesOf(run).filter(({ id }) => moved.has(id))
  run({ text: GO_BACK, params: columnsOf(places) })
  const result = work()
  run({ text: CATCH_UP, params: columnsOf(before) })
  return result
}

function columnsOf(places: Places): readonly unknown[] {
  return ['id', 'next'].map((name) => places.map((place) => place[name]))
}
