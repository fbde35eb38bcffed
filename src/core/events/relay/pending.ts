/**
 * Says whether a worker's subscriptions still have events, for `settle`.
 */
import type { Runtime } from '../../runtime/runtime.ts'

/** The events of the edges that a service sends. */
export interface PendingEvents {
  /** True if an event is being handled, is due, or is retried within the time limit. */
  readonly isDue: boolean
  /** True if any event is left, except a dead letter that holds no key. */
  readonly hasUnfinished: boolean
}

/** Asks no database if the service sends no events. @throws HF_DB_* (effect none) */
export async function findPendingEvents(
  { work, database }: Runtime,
  withinMs: number,
): Promise<PendingEvents> {
  const edges = work.eventEdges.flatMap(({ name, source }) => (source === work.name ? name : []))
  const { rows } =
    edges.length === 0
      ? { rows: [] }
      : await database.query<PendingEvents>(SELECT_PENDING, [edges, withinMs])
  return rows[0] ?? { isDue: false, hasUnfinished: false }
}

/** $1 has the names of the edges, and $2 the time limit in milliseconds. */
const SELECT_PENDING = `
  with event as not materialized (
    select due_at is null or due_at <= now() as is_due
    from hf.outbox
    where edge = any($1::text[])
    union all
    -- An event that an override holds, or that another release must handle, is retried without progress.
    select status in ('scheduled', 'ready', 'running')
      and (status <> 'scheduled' or wake_at < now() + $2::float8 * interval '1 millisecond')
      and coalesce(error_code, '') not in ('HF_OVERRIDE_ACTIVE', 'HF_EVENT_NO_SUBSCRIPTION')
    from hf.waiting_event
    where name = any($1::text[])
      and status <> 'failed'
  )
  select exists (select from event where is_due) as "isDue",
    exists (select from event) as "hasUnfinished"`
