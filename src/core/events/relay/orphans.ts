/**
 * Finds the events that are due, but whose subscription no live instance declares (`core/queue/orphans.ts`).
 */
import { isOwnedSql } from '../../db/bucket-fence.ts'
import { declaredRoutes } from '../outbox/subscriptions.ts'
import {
  ORPHAN_CUTOFF_SQL,
  ORPHAN_SCAN_ROWS,
  type OrphanSource,
  selectLeased,
  selectOverdue,
  selectStoredNames,
} from '../../queue/orphans.ts'
import type { Work } from '../../runtime/work.ts'

/** The events of an abandoned subscription become `failed`, and are sent again if it returns. */
const UNDELIVERED = ['scheduled', 'ready', 'running', 'parked', 'failed']

/** The two parameters are the edges and the event types of the subscriptions that this release declares. */
const selectOrphans = (edges: string, events: string): string => `
  with live(edge, event) as (
    -- The subscriptions that this release or another live instance declares.
    select * from unnest(${edges}::text[], ${events}::text[])
    union
    select edge, event from hf.subscription where declared_at > ${ORPHAN_CUTOFF_SQL}
  ), abandoned as (
    -- The active subscriptions that are not live.
    select edge, event from hf.subscription
    except
    select edge, event from live
  ), queue(name) as materialized (
    -- The edges that can have orphans. The backlog of a healthy edge is not read.
    (${selectStoredNames('outbox', 'edge')})
    union
    select name collate "default"
    from (${selectStoredNames('waiting_event')}) as stored
    where not exists (${selectLeased('waiting_event', 'stored.name')})
    except
    select edge from live
    union
    select edge from abandoned
  )
  select name, 1 as version, type, due_at
  from queue, lateral (
    (select coalesce(headers ->> 'event', '') as type, greatest(created_at, due_at) as due_at
     from hf.outbox
     where edge = queue.name
       and ${isOwnedSql()}
     order by partition, seq
     limit ${ORPHAN_SCAN_ROWS})
    union all
    -- The key of an event is its type, followed by another word once it has been tried.
    select split_part(key, ' ', 1), due_at
    from (${selectOverdue('waiting_event', 'queue.name', UNDELIVERED)}) as waiting
    -- Other dead letters wait for an operator, and not for a worker.
    where status <> 'failed' or queue.name in (select edge from abandoned)) as item
  where due_at < ${ORPHAN_CUTOFF_SQL}
    and (name, type) not in (select edge, event from live)`

/** Returns the orphans in the outbox and among the waiting events, for a release of `system`. */
export function eventOrphans(work: Pick<Work, 'eventEdges'>): OrphanSource {
  const routes = declaredRoutes(work)
  return {
    select: (bind) =>
      selectOrphans(bind(routes.map(({ edge }) => edge)), bind(routes.map(({ event }) => event))),
    describe: ({ name, types }) => ({
      subject: `the subscription of '${name}' to ${types.join(', ')}`,
      discard: `run \`holdfast dead-letters purge '${name}'\``,
    }),
  }
}
