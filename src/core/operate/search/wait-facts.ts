/**
 * Reads what `wait-reasons.ts` needs to say why a job or a run waits. It needs no declarations, and locks nothing.
 */
import { CRASHES_SUSPECT, RANK_SQL } from '../../queue/tables.ts'
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import { ORPHAN_CUTOFF_SQL, selectLeased } from '../../queue/orphans.ts'
import { readScopeUsage } from '../../queue/rates.ts'
import { rateScopeOf, SCOPE_SQL } from '../../queue/limits.ts'
import { selectHeldAccounts } from '../../queue/crashes.ts'
import { listOverridesInForce } from '../overrides/operations.ts'
import type { OperationCall } from '../operation.ts'
import { scheduleJobName } from '../../model/schedules/schedule-job.ts'
import { scheduleOperation, WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import { batchWaitEndSql } from '../../jobs/batch-store.ts'
import { keyBlockerSql } from '../../jobs/order.ts'
import { explainWait, type WaitFacts, type WaitReason, type WorkerFacts } from './wait-reasons.ts'

/** No limit can be higher than `running`. */
const ROWS_MAX = { running: 10_000, ahead: 1_000, declarations: 20 }

interface StoredFacts extends Omit<WaitFacts, 'workers' | 'overrides'> {
  readonly scope: string
  readonly key: string
  readonly workers: readonly Omit<WorkerFacts, 'queue' | 'key'>[]
}

/** The `RunningCounts` of each process, for the row `item`. */
const RUNNING_SQL = `(
  select coalesce(json_agg(process), '[]')
  from (
    select count(*) as "all",
      count(*) filter (where account = item.account) as account,
      count(*) filter (where ${SCOPE_SQL} = item.scope) as key
    from (
      select name, account, tenant, key, owner
      from hf.job
      where status = 'running'
        and name = item.name
      order by wake_at
      limit ${ROWS_MAX.running}
    ) as active
    -- The second word of an owner names its process. A claim without one counts by itself.
    group by coalesce(nullif(split_part(owner, ' ', 2), ''), owner)
  ) as process
)`

/** The job that holds the key of the row `item`. The jobs of a batch run together, and wait for none. */
const FIRST_OF_KEY_SQL = `(
  select json_build_object('id', id, 'status', status, 'hasError', error is not null)
  from hf.job
  where (name, tenant, id) = (item.name, item.tenant, ${keyBlockerSql('item')})
    and item.status <> 'running'
)`

/** Selects the `StoredFacts` of an unfinished item. $1 is its name, $2 its tenant, and $3 the value of `idColumn`. */
const factsSql = (idColumn: string): string => `
  select ${epochMs('now()')} as "nowMs", status, version, account, scope, key,
    quota_id is not null as "needsPermit",
    run_id is not null as "isRun",
    key <> '' as "hasKey",
    owner is not null as "hasOwner",
    error is not null as "hasError",
    error_code as code,
    ${epochMs('greatest(wake_at, renewed_until)')} as "wakeAtMs",
    (
      select id
      from hf.job
      where item.started_at is null
        and unique_key = item.unique_key
        and started_at is not null
        and expires_at is null
    ) as "blockerId",
    ${FIRST_OF_KEY_SQL} as "firstOfKey",
    (
      -- Only the order within a lane is certain, because accounts and keys take turns.
      select count(*) filter (where version <= item.version)::int
      from (
        select version
        from hf.job
        where status = 'ready'
          and (name, account, ${RANK_SQL}, key) = (item.name, item.account, item.rank, item.key)
          and (wake_at, id) < (item.wake_at, item.id)
          and item.key_position is null
        order by wake_at, id
        limit ${ROWS_MAX.ahead}
      ) as earlier
    ) as ahead,
    ${epochMs(batchWaitEndSql('item'))} as "batchUntilMs",
    exists (
      select
      from (${selectHeldAccounts('job')}) as held
      where (held.name, held.account) = (item.name, item.account)
        and (held."isStopped" or item.crashes < ${CRASHES_SUSPECT})
    ) as "isAccountHeld",
    (select coalesce(max(version), 0) from (${selectLeased('job', 'item.name')}) as leased) as "leasedVersion",
    ${RUNNING_SQL} as running,
    (
      select count(*)::int
      from hf.job_process
      where seen_at > ${ORPHAN_CUTOFF_SQL}
        and jsonb_exists(names, item.name)
    ) as processes,
    (
      select coalesce(json_agg(declaration), '[]')
      from (
        select versions -> item.name as version, limits -> item.name as limits,
          ${epochMs('max(seen_at)')} as "seenAtMs"
        from hf.job_worker
        where seen_at > ${ORPHAN_CUTOFF_SQL}
          and versions -> item.name is not null
        group by 1, 2
        order by 1 desc, 2
        limit ${ROWS_MAX.declarations}
      ) as declaration
    ) as workers
  from (
    select *, ${SCOPE_SQL} as scope, ${RANK_SQL} as rank,
      (select expires_at from hf.job_renewal where (id, owner) = (job.id, job.owner)) as renewed_until
    from hf.job as job
    where name = $1
      and tenant = $2
      and ${idColumn} = $3
      and expires_at is null
      and status <> 'unmatched'
  ) as item`

/** Says why an item waits. `name` is the stored one, and the `id` of a run includes its tenant. */
export async function readWaitReasons(
  call: OperationCall,
  database: Database,
  { name, tenant, id }: Readonly<Record<'name' | 'tenant' | 'id', string>>,
): Promise<WaitReason[]> {
  const text = factsSql(name.startsWith(WORKFLOW_JOB_PREFIX) ? 'run_id' : 'id')
  const [stored] = (await database.query<StoredFacts>(text, [name, tenant, id])).rows
  if (stored === undefined) return []
  const workers: WorkerFacts[] = []
  for (const worker of stored.workers) {
    const { quota, starts, startsPerKey, perMs } = worker.limits ?? {}
    const queue = await readScopeUsage(database, 'job', quota ?? name, { max: starts, perMs })
    const key = await readScopeUsage(
      database,
      'job',
      rateScopeOf(name, quota, { ...stored, tenant }),
      { max: startsPerKey, perMs },
      stored.scope,
    )
    workers.push({ ...worker, queue, key })
  }
  const targets = new Set(workers.flatMap(({ limits }) => limits?.targets ?? []))
  targets.add(storedTargetOf(call.work.name, name))
  const overrides = (await listOverridesInForce(call)).filter(
    (each) => targets.has(each.target) && ['', stored.account].includes(each.tenant),
  )
  return explainWait({ ...stored, workers, overrides })
}

/** Like `jobOperation`, for a stored name. */
export function storedTargetOf(service: string, name: string): string {
  const prefix = scheduleJobName('')
  if (name.startsWith(prefix)) return scheduleOperation(service, name.slice(prefix.length))
  if (!name.startsWith(WORKFLOW_JOB_PREFIX)) return `${service}#${name}`
  return `${service}:${name.slice(WORKFLOW_JOB_PREFIX.length)}`
}
