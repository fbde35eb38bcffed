/**
 * The queries with which the simulator finds out what an outbox still has to deliver.
 *
 * The events of `ignored` routes do not count.
 */
import type { DueWork } from '../background/index.ts'
import type { Route } from './subscriptions.ts'

/** Matches the rows of delayed events that have not failed. Others are due or retrying. */
const IS_DELAYED_EVENT = 'coalesce(isfinite(due_at), false) and last_error is null'

/** Selects the times at which failed deliveries are retried, as `ms` since the Unix epoch. */
export const SELECT_RETRY_TIMES = `select (extract(epoch from due_at) * 1000)::float8 as ms
  from hf.outbox where isfinite(due_at) and last_error is not null group by 1`

/** Describes when the delayed events are due. */
export function delayedEventWork(ignored: readonly Route[]): DueWork {
  return {
    table: 'hf.outbox',
    query: () => `
      select concat('delayed event ', headers ->> 'event', ' on ', edge) as name,
        min(due_at) as due_at, count(*) as timers, null as detail
      from hf.outbox where ${IS_DELAYED_EVENT} and ${isNoneOf(ignored)}
      group by 1, date_trunc('second', due_at)`,
  }
}

/** Counts the events that are not delayed, by edge. A row that is never due is a dead letter. */
export function selectUndelivered(ignored: readonly Route[]): string {
  return `
    select edge, due_at is not distinct from 'infinity' as dead, count(*)::int as messages,
      max(attempts) as attempts, max(last_error) as error
    from hf.outbox
    where ${isNoneOf(ignored)} and not (${IS_DELAYED_EVENT})
    group by 1, 2 order by 1, 2`
}

function isNoneOf(routes: readonly Route[]): string {
  const names = routes.map(({ edge, event }) => `"${edge} ${event}"`)
  return `concat(edge, ' ', headers ->> 'event') <> all('{${names.join(',')}}')`
}
