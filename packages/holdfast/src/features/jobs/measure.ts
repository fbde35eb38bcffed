/**
 * Measures each queue, reading a bounded number of rows. It includes the names that this release
 * does not declare, because no worker may be left to run or report their jobs.
 *
 * No index orders a queue by age. The age is the highest among the heads of its first lanes, the
 * lanes whose turn is next, and its overdue timers and leases.
 */
import { type Database, isOwnedSql, queryWithRelaySettings } from '../../db/index.ts'
import { type DatabaseSnapshot, JOB_STATES, type JobCounts } from '../../host/metrics/index.ts'
import type { Service } from '../../model/index.ts'
import { RANK_SQL } from '../../execution/work/index.ts'

/** Lower than the `COUNT_MAX` of other measurements, because it applies to each name and status. */
const ROWS_MAX = 1_000
const LANES_MAX = 200
const NAMES_MAX = 500

const LANE = `account, ${RANK_SQL}, key`

const scanSql = (status: string, limit: number, condition = 'true'): string => `
  (select ${LANE}, wake_at from hf.job where name = queue and status = '${status}' and ${condition} and ${isOwnedSql()}
   order by ${status === 'ready' ? `${LANE}, wake_at` : 'wake_at'} limit ${limit})`

const COUNTS = JOB_STATES.map(
  (status) => `(select count(*)::int from ${scanSql(status, ROWS_MAX)} as found) as ${status}`,
)

const OLDEST_HEAD = `
  with recursive lane(account, rank, key, wake_at, position) as (
    select *, 1 from ${scanSql('ready', 1)} as head
    union all
    select head.*, position + 1 from lane, lateral (
      ${scanSql('ready', 1, `account = lane.account and ${RANK_SQL} = lane.rank and key > lane.key`)}
      union all ${scanSql('ready', 1, `account = lane.account and ${RANK_SQL} > lane.rank`)}
      union all ${scanSql('ready', 1, 'account > lane.account')} limit 1) as head
    where position < ${LANES_MAX})
  select min(wake_at) from lane`

const OLDEST_NEXT = `
  select min(wake_at) from (select * from hf.job_account_turn where name = queue and id > 0 order by turn_at limit ${LANES_MAX}) as next,
    lateral (select * from hf.job_key_turn where (name, account, rank) = (queue, next.account, next.rank)
      and turn_at >= next.from_at and id > 0 order by turn_at limit 1) as lane,
    lateral ${scanSql('ready', 1, `(${LANE}) = (lane.account, lane.rank, lane.key) and wake_at >= lane.from_at`)} as head`

const MEASURE_SQL = `
  with recursive stored(queue, position) as (
    select min(name), 1 from hf.job
    union all
    select (select min(name) from hf.job where name > queue), position + 1 from stored
    where queue is not null and position < ${NAMES_MAX})
  select queue as job, queue = any($1::text[]) as "isDeclared", ${COUNTS.join(', ')},
    (extract(epoch from now() - least(now(), (${OLDEST_HEAD}),
      (${OLDEST_NEXT}),
      (select wake_at from ${scanSql('scheduled', 1)} as timer),
      (select wake_at from ${scanSql('running', 1)} as lease))) * 1000)::float8 as "ageMs"
  from (select queue from stored where queue is not null union select unnest($1::text[])) as queues
  order by queue`

/** Reports the declared and the stored names. @throws HF_DB_* (effect none) after at most `timeoutMs`. */
export async function measureJobs(
  database: Database,
  { jobs }: Pick<Service, 'jobs'>,
  timeoutMs: number,
): Promise<Pick<DatabaseSnapshot, 'jobs'>> {
  const statement = {
    text: MEASURE_SQL,
    params: [jobs.map(({ name }) => name)],
    isPlannedOnce: true,
  }
  const [result] = await queryWithRelaySettings(database, [statement], { timeoutMs })
  // The statement determines the row type.
  const rows = (result?.rows ?? []) as JobCounts[]
  return rows.length === 0 ? {} : { jobs: rows }
}
