/**
 * The queries with which the simulator finds out what an outbox still has to deliver.
 *
 * The events of `ignored` routes do not count.
 */
import type { DueWork } from '../../runtime/background/stored-work.ts'
import type { Route } from './subscriptions.ts'
import { hasKeySql } from './waiting.ts'

/** Describes when the delayed events and the retries are due. */
export function eventWork(ignored: readonly Route[]): DueWork {
  return {
    table: 'hf.outbox',
    query: () => `
      select concat('delayed event ', headers ->> 'event', ' on ', edge) as name,
        min(due_at) as due_at, count(*) as timers, null as detail, false as is_awaited
      from hf.outbox
      where due_at is not null
        and ${isNoneOf('edge', ignored)}
      group by 1, date_trunc('second', due_at)
      union all
      select concat('the retry of ', headers ->> 'event', ' on ', name), min(wake_at), count(*), max(error), true
      from hf.waiting_event as event
      where status = 'scheduled'
        and (${isNoneOf('name', ignored)} or ${holdsUpOthers(ignored)})
      group by 1, date_trunc('second', wake_at)`,
  }
}

/**
 * Counts the events that are due and the dead letters, by edge. An event that is blocked behind another is
 * left out, because the first event of its key is either counted here or has a timer in `eventWork`.
 */
export function selectUndelivered(ignored: readonly Route[]): string {
  return `
    select edge, dead, count(*)::int as messages, max(failures) as attempts, max(error) as error
    from (
      select edge, headers, false as dead, 0 as failures, null as error, false as holds_up_others
      from hf.outbox
      where due_at is null
      union all
      select name, headers, status in ('parked', 'failed'), failures, error, ${holdsUpOthers(ignored)}
      from hf.waiting_event as event
      where status not in ('scheduled', 'blocked')
        or status = 'blocked' and not exists (
          select
          from hf.waiting_event
          where ${hasKeySql('event.name', 'event.ordering_key')}
            and seq < event.seq
        )
    ) as undelivered
    where ${isNoneOf('edge', ignored)}
      or holds_up_others
    group by 1, 2
    order by 1, 2`
}

/** Returns the condition that the row `event` blocks an event whose route is not ignored. */
function holdsUpOthers(ignored: readonly Route[]): string {
  if (ignored.length === 0) return 'false'
  return `(status <> 'failed' and exists (
    select
    from hf.waiting_event
    where ${hasKeySql('event.name', 'event.ordering_key')}
      and seq > event.seq
      and ${isNoneOf('name', ignored)}
  ))`
}

function isNoneOf(edgeColumn: string, routes: readonly Route[]): string {
  const names = routes.map(({ edge, event }) => `"${edge} ${event}"`)
  return `concat(${edgeColumn}, ' ', headers ->> 'event') <> all('{${names.join(',')}}')`
}
