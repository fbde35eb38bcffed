/**
 * Stranded events: those that wait for a subscriber that the system does not have any more.
 *
 * Intuition: a service was renamed, or subscribes no longer. What was written before bears its old name, and
 * whoever carries events knows only the subscribers of today: nobody would send these, count them or miss them.
 *
 * Invariants:
 *   Z1. Nothing happens to them until somebody decides: while a release goes out, processes of the one before
 *       still carry them.
 *   Z2. To look costs one step in the index for each edge, and a count of at most COUNT_MAX rows for each that
 *       is unknown.
 */
import type { System } from '../../model/index.ts'
import type { Database } from '../../db/index.ts'
import { type Decision, recording } from './dead-letters.ts'
import { byIndex } from '../../outbox/index.ts'

/** What stands in an outbox for an edge that the system does not have. */
export interface Stranded {
  /** `orders>inventory`, as it was called. */
  readonly edge: string
  /** How many, up to 1,000,000. */
  readonly events: number
  /** Age of the oldest, in ms. */
  readonly oldestMs: number
}

const COUNT_MAX = 1_000_000

/** The stranded events of a service, by edge. What is younger than a minute may still be carried. */
export async function strandedIn(
  database: Database,
  { eventEdges }: Pick<System, 'eventEdges'>,
): Promise<readonly Stranded[]> {
  const params = [eventEdges.map(({ name }) => name)]
  const [found] = await byIndex(database, [{ text: STRANDED, params }])
  // The statement decides what its rows are.
  return (found?.rows ?? []) as readonly Stranded[]
}

const STRANDED = `
  with recursive found as (
    select min(edge) as edge from hf.outbox
    union all
    select (select min(edge) from hf.outbox where edge > found.edge) from found where edge is not null)
  select edge, events, "oldestMs" from found cross join lateral (
    select count(*)::int as events,
      (extract(epoch from clock_timestamp() - min(at)) * 1000)::float8 as "oldestMs"
    from (select at from hf.outbox where outbox.edge = found.edge limit ${COUNT_MAX}) as each) as waiting
  where edge <> all($1::text[]) and "oldestMs" > 60000`

/** Events that one statement gives up. */
const SKIPPED_MAX = 10_000

/**
 * Discards the waiting events of one edge, except the types in `kept` (such as `orders.placed`), and counts them.
 * Each is recorded like a skipped dead letter.
 */
export async function skipStranded(
  database: Database,
  edge: string,
  { by, reason }: Decision,
  kept: readonly string[] = [],
): Promise<number> {
  const { rowCount } = await database.query(SKIP, [edge, 'skip', by, reason, kept])
  if (rowCount < SKIPPED_MAX) return rowCount
  return rowCount + (await skipStranded(database, edge, { by, reason }, kept))
}

const SKIP = `
  with letter as (
    delete from hf.outbox where ctid = any(array(
      select ctid from hf.outbox where edge = $1 and coalesce(head ->> 'event', '') <> all($5::text[])
      limit ${SKIPPED_MAX}))
    returning edge, id, key, head, body)
  ${recording('letter', ['$2', '$3', '$4'])}`
