/**
 * The SQL with which the simulator waits for projections and followers, and reads streams.
 */
import { isOwnedSql } from '../../core/db/bucket-fence.ts'
import type { DueWork } from '../../core/runtime/background/stored-work.ts'
import { projectionLabel } from './declarations/projection.ts'
import { CLAIM_MS } from './followers/backfill.ts'
import type { Service } from '../../services/model/service.ts'

/** A projection that has failed more often than this needs an operator. */
const PROJECTION_ATTEMPTS_MAX = 5

/** The declared versions of projections that are being built or have a backlog. */
export const PROJECTION_DUE_WORK: DueWork<Service> = {
  table: 'hf.projection',
  retry: 'update hf.projection set retry_at = null where last_error ~ $1',
  query(services) {
    const labels = services.flatMap(({ projections }) => projections.map(projectionLabel))
    return `
      select concat('projection ', name, '@', version) as name, 1 as timers, last_error as detail,
        case when attempts <= ${PROJECTION_ATTEMPTS_MAX}
          then coalesce(retry_at, oldest, target_at, pg_postmaster_start_time()) end as due_at
      from hf.projection p, lateral (
        select min(recorded_at) as oldest from hf.projection_backlog(p, 1, is_inline)) as backlog
      where (oldest is not null or state = 'building')
        and concat(name, '@', version) = any('{${labels.join(',')}}')
      union all
      select concat('a parked stream of projection ', projection), 1, last_error,
        case when attempts <= ${PROJECTION_ATTEMPTS_MAX} then retry_at end
      from hf.projection_parked where projection = any('{${labels.join(',')}}') and ${isOwnedSql()}`
  },
}

/** The incomplete backfills. Each has been due since its last claim. */
export const FOLLOWER_DUE_WORK: DueWork = {
  table: 'hf.follower',
  query: () => `
    select concat('backfill of the follower ', name) as name, 1 as timers, last_error as detail,
      claimed_until - interval '${CLAIM_MS} milliseconds' as due_at
    from hf.follower where completed_at is null`,
}

/** The events of all streams, without the columns that differ between two runs of the same requests. */
export const STORED_EVENTS = {
  table: 'hf.stream_event',
  query: 'select stream, stream_id, type, payload from hf.stream_event',
} as const
