/**
 * Counts the arrivals and the endings since a time, and the backlog, from the rows themselves. It therefore sees what
 * any process or SQL has enqueued. Workers store their samples, and the console takes its own for the time since the
 * last stored one.
 */
import { atMs, epochMs } from '../../db/sql-times.ts'
import type { Database } from '../../db/database.ts'
import { RANK_SQL } from '../../queue/tables.ts'
import { sqlTag } from '../../db/statement-tags.ts'
import { type Bind, STORED_JOB_STATUSES } from '../search/selection.ts'
import { IN_CREATED_INDEX } from '../../jobs/tables.ts'
import { type BoundedCount, selectNames, selectRows, shareSql } from '../search/bounded-reads.ts'
import { type EndedMinute, selectEndings } from './endings.ts'
import { type Observation, PERIODS } from './intervals.ts'

/** Without a `name`, all are sampled. `budget` applies once to the arrivals and once to the backlogs. */
export interface SampleRequest {
  readonly name?: string | undefined
  readonly fromMs: number
  readonly toMs: number
  readonly budget: number
}

/** What a sample has found for one name. */
export interface Sample {
  readonly name: string
  /** The items that are ready or overdue. */
  readonly backlog: BoundedCount
  /** Those among them that are still stored as `scheduled`, because only a worker makes them ready. */
  readonly overdue: number
  /** The backlog in the last stored sample. */
  readonly storedBacklog: number
  /** Each minute that has arrivals, oldest first. `ready` counts those that are still in the backlog. */
  readonly minutes: readonly Readonly<Record<'atMs' | 'arrived' | 'ready', number>>[]
  readonly ended: readonly EndedMinute[]
  /** If the budget did not suffice, arrivals before this time are missing. */
  readonly cutAtMs: number | null
}

/** The share of the budget that is added for endings. They only have to cover what a crash has lost. */
const ENDINGS_RATIO = 0.025

const IS_OVERDUE = `status = 'scheduled' and wake_at <= now()`

const selectDue = (name: string, limit: string): string => `
  (
    select true as is_overdue
    from hf.job
    where name = ${name}
      and ${IS_OVERDUE}
    order by wake_at
    limit ${limit}
  )
  union all
  (
    select false
    from hf.job
    where name = ${name}
      and status = 'ready'
    order by account, ${RANK_SQL}, key
    limit ${limit}
  )
  limit ${limit}`

function sampleSql(bind: Bind, { name, fromMs, toMs, budget }: SampleRequest): string {
  const [from, to] = [atMs(bind(fromMs)), atMs(bind(toMs))]
  const isNew = `enqueued_at >= ${from} and enqueued_at < ${to}`
  const selectNew = (limit: string): string => `
    select enqueued_at, wake_at
    from hf.job
    where name = lane.name
      and status = lane.status
      and ${IN_CREATED_INDEX}
      and ${isNew}
    order by enqueued_at desc
    limit ${limit}`
  return `
    with queue as materialized (
      -- A name whose rows have all been deleted may still have a stored backlog.
      (${selectNames(bind, name)}) union (${selectNames(bind, name, 'job_statistic')})
    ),
    lane as materialized (
      -- The lanes of the index job_created that have new rows.
      select name, status, ${shareSql(budget)}
      from (select * from queue, unnest('{${STORED_JOB_STATUSES.join()}}'::text[]) as status) as lane,
        lateral (${selectNew('1')}) as head
    ),
    waiting as materialized (
      -- The names that have a backlog.
      select name, ${shareSql(budget)}
      from queue, lateral (${selectDue('queue.name', '1')}) as head
    ),
    ending as materialized (${selectEndings(from, to, Math.ceil(budget * ENDINGS_RATIO))})
    select name, arrivals.*, due.*,
      coalesce((select ended from ending where ending.name = queue.name), '[]') as ended,
      coalesce((
        select backlog
        from hf.job_statistic
        where (name, width_ms) = (queue.name, ${PERIODS.week.widthMs})
          and backlog is not null
        order by at desc
        limit 1
      ), 0) as "storedBacklog"
    from queue, lateral (
      select json_build_object('count', count(*), 'isCapped', count(*) >= coalesce(min(share), 1)) as backlog,
        (count(*) filter (where is_overdue))::int as overdue
      from waiting, lateral (${selectDue('waiting.name', 'share')}) as item
      where waiting.name = queue.name
    ) as due, lateral (
      select coalesce(json_agg(minute order by "atMs"), '[]') as minutes, max(cut_ms) as "cutAtMs"
      from (
        select ${epochMs(`date_trunc('minute', enqueued_at)`)} as "atMs", count(*) as arrived,
          count(*) filter (where status = 'ready' or ${IS_OVERDUE}) as ready,
          ${epochMs('max(enqueued_at) filter (where is_last)')} as cut_ms
        from (
          select status, enqueued_at, wake_at, position = share as is_last
          from lane, lateral (select *, row_number() over () as position from (${selectNew('share')}) as item) as item
          where lane.name = queue.name
          union all
          -- Running rows have no lane. The slots of the workers bound their number.
          select status, enqueued_at, wake_at, false
          from (select * from hf.job where status = 'running' and name = queue.name order by wake_at) as item
          where ${isNew}
        ) as arrival
        group by date_trunc('minute', enqueued_at)
      ) as minute
    ) as arrivals ${sqlTag('job-poll')}`
}

/** Takes a sample. @throws HF_DB_* (effect none) */
export function takeSample(database: Database, request: SampleRequest): Promise<Sample[]> {
  return selectRows(database, (bind) => sampleSql(bind, request))
}

/** Returns how many of the arrivals are still in the backlog. */
export const countNewlyReady = ({ minutes }: Sample): number =>
  minutes.reduce((sum, { ready }) => sum + ready, 0)

/**
 * Converts a sample that ends at `toMs`. The backlog of an earlier minute is the present one without what has arrived
 * since, which is exact if no worker has run. An idle name has no observation.
 */
export function toObservations(sample: Sample, toMs: number): Observation[] {
  const { name, backlog, storedBacklog, minutes, ended } = sample
  let earlier = Math.max(0, backlog.count - countNewlyReady(sample))
  const all: Observation[] = minutes.map((minute) => {
    earlier += minute.ready
    return { name, atMs: minute.atMs, counts: { sampled: minute.arrived }, backlog: earlier }
  })
  if (backlog.count + storedBacklog > 0) all.push({ name, atMs: toMs, backlog: backlog.count })
  return [...all, ...ended.map((minute) => ({ name, atMs: minute.atMs, counts: minute.counts }))]
}
