/**
 * Ends and erases all work of one tenant, in the caller's transaction (ADR 0147).
 *
 * Invariants:
 *   erased-attempts-store-nothing: An attempt loses its lease, which fails its fenced transactions. Its row stays, so
 *     that `db/erasure-fence.ts` fails its other writes.
 *   erasure-repeats-until-nothing-is-left: A transaction for which the erasure has waited can have added work. The
 *     erasure therefore ends only after a statement that finds none, and throws if it does not get there.
 *   erased-runs-keep-their-ids: The row of a run stays until its retention ends, so a repeated start does not run it
 *     again. It has only a hash of the run's ID.
 */
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { auditStatement, type Operator } from '../../db/audit.ts'
import { isHeldSql, isOwnedSql } from '../../db/bucket-fence.ts'
import type { Executor } from '../../db/connection.ts'
import { inMs } from '../../db/sql-times.ts'
import { IS_MOVING_SQL } from '../../db/tables/buckets.ts'
import type { TenantErasure } from '../../model/jobs/work-filter.ts'
import { qualifyId } from '../../runtime/tenant-id.ts'
import { labelOf } from '../../transaction/erased-responses.ts'
import { ERASE_PAYLOADS_SQL } from '../jobs/changes.ts'
import { deleteUnlockedSql } from './erase-keys.ts'
import {
  CLAIM_ID_SQL,
  deleteWaiting,
  EVENT_TENANT_SQL,
  lockWaitingEdgesSql,
  markConsumedSql,
  selectWaitingSql,
} from './events.ts'
import { ERASE_RESPONSE_SQL, LABELS_SQL } from './responses.ts'

const ROUNDS_MAX = 10

/** A function can outlive its lease, so its row stays for at least a day (erased-attempts-store-nothing). */
const RETENTION_SQL = 'greatest(retention_ms, 86400000)'

// Unless a statement says otherwise, $1 is the tenant.

/** Selects the number of rows that a statement changes. */
const countSql = (change: string): string => `
  with changed as (${change} returning 1)
  select count(*)::text as count from changed`

const READ_FACTS = `
  select json_build_object(
    'hasJobs', to_regclass('hf.job') is not null,
    'hasRuns', to_regclass('hf.workflow_start') is not null,
    'isMoving', ${IS_MOVING_SQL},
    'hasOldSnapshot', current_setting('transaction_isolation') in ('repeatable read', 'serializable')
  )::text as facts`

const IS_HELD = `case when tenant = $1::text then ${isHeldSql()} end`

/** The primary key begins with the name, so the rows of a tenant are looked up for each name. */
const IS_PENDING_JOB = `name = any(array(
    with recursive stored(name) as (
      select min(name) from hf.job
      union all
      select (select min(name) from hf.job where name > stored.name) from stored where name is not null
    )
    select name from stored
  ))
  and tenant = $1::text
  and context->'isTenantErased' is null
  and ${isOwnedSql()}`

const DELETE_SCHEDULES = countSql(`delete from hf.job_schedule where ${IS_HELD}`)

/** Marks the rows that the rest of a round changes. A job that arrives meanwhile is left to the next round. */
const END_JOBS = `
  with locked as materialized (
    -- A child is younger than its parent (children-are-locked-first in workflows/tree.ts).
    select name as job_name, id as job_id,
      run_id is null and (started_at is null or status = 'completed' and failures + crashes = 0) as is_unneeded
    from hf.job
    where ${IS_PENDING_JOB}
    order by enqueued_at desc
    for update
  ),
  deleted as (
    -- No attempt of these jobs can still be running.
    delete from hf.job
    using locked
    where (name, tenant, id) = (job_name, $1::text, job_id)
      and is_unneeded
      and ${isHeldSql()}
    returning run_id
  ),
  ended as (
    update hf.job
    set is_canceled = is_canceled or expires_at is null,
      status = case when expires_at is null then 'canceled' else status end,
      retention_ms = case when expires_at is null then ${RETENTION_SQL} else retention_ms end,
      expires_at = coalesce(expires_at, ${inMs(RETENTION_SQL)}),
      (owner, wake_at, parent, receipts) = (null, null, null, null),
      context = context || '{"isBeingErased": true}'
    from locked
    where (name, tenant, id) = (job_name, $1::text, job_id)
      and not is_unneeded
      and ${isHeldSql()}
    returning run_id
  )
  select (count(*) - count(run_id))::text as jobs, count(run_id)::text as runs
  from (select * from deleted union all select * from ended) as changed`

/** $2 is the start of the tenant's IDs of runs. Early events have no run whose ID would have to stay. */
const ERASE_JOBS = `
  with unmatched as (
    delete from hf.job
    where ${IS_PENDING_JOB}
      and context->'isBeingErased' is not null
      and status = 'unmatched'
    returning id, run_id
  ),
  erased as (
    update hf.job
    set ${ERASE_PAYLOADS_SQL},
      context = '{"isErased": true, "isTenantErased": true}',
      run_id = case when run_id is not null then $2::text || id::text end
    where ${IS_PENDING_JOB}
      and context->'isBeingErased' is not null
      and status <> 'unmatched'
    returning id, run_id
  )
  select count(hf.delete_run(id)::text)::text as count
  from (select * from unmatched union all select * from erased) as changed
  where run_id is not null`

const IS_OWN_EVENT = `case when coalesce(headers->>'tenant', headers->>'account') = $1::text
  then ${EVENT_TENANT_SQL} = $1::text and ${isOwnedSql()}
end`

/** One statement reads both tables, because an event can move from the first to the second. */
const SELECT_EVENTS = `
  select edge, id as event_id, bucket
  from hf.outbox
  where ${IS_OWN_EVENT}
  union all
  ${selectWaitingSql(IS_OWN_EVENT)}`

const DELETE_OUTBOX = `
  with deleted as (
    delete from hf.outbox
    where ${IS_OWN_EVENT}
      and ${isHeldSql()}
    returning edge, id as event_id, bucket
  ),
  marked as (${markConsumedSql('select * from deleted')})
  select count(*)::text as count from deleted`

const HAS_EVENTS_LEFT = `exists (
  select
  from (${SELECT_EVENTS}) as event
  where not exists (select from hf.inbox where id = ${CLAIM_ID_SQL})
)`

const HAS_JOBS_LEFT = `exists (select from hf.job where ${IS_PENDING_JOB})
  or exists (select from hf.job_schedule where tenant = $1::text and ${isOwnedSql()})`

/** Here, $1 is the tenant's label. A result of `runOnce` without a label ends with $2 instead. */
const ERASE_RESPONSES = countSql(`
  update hf.inbox
  set ${ERASE_RESPONSE_SQL}
  where case
    when response is null then false
    when $1::text = any(${LABELS_SQL}) then true
    when kind = (select hf.inbox_kind('once')) and starts_with(response, '{"value":')
      then right(response, length($2::text)) = $2::text
  end
    and ${isHeldSql()}`)

/** The scope of a quota is a hash instead of an array. */
const IS_OWN_SCOPE = `case when starts_with(scope, '[') then scope::json->>1 = $1::text end`

/** Forgets the limits and the turns of the tenant in the tables of one kind of work. */
const forgetLimitsSql = (table: string): string => `
  with rates as (delete from hf.${table}_rate where ${IS_OWN_SCOPE} and ${isHeldSql()}),
  starts as (${deleteUnlockedSql(`hf.${table}_start`, `${IS_OWN_SCOPE} and ${isHeldSql()}`)}),
  breakers as (${deleteUnlockedSql(`hf.${table}_breaker`, IS_OWN_SCOPE)})
  -- A user without a tenant can have an account with the same name, whose turns must stay.
  ${deleteUnlockedSql(
    `hf.${table}_turn`,
    `account = $1::text
      and (tenant = $1::text or not exists (select from hf.${table} where account = $1::text and status = 'ready'))`,
  )}`

/** The record of a worker's start names some runs that its code has fitted. */
const FORGET_CHECKED_RUNS = `
  update hf.workflow_start
  set runs = (
    select coalesce(json_agg(run), '[]')
    from json_array_elements(runs) as run
    where run->>'tenant' <> $1::text
  )
  where exists (select from json_array_elements(runs) as run where run->>'tenant' = $1::text)`

/** It needs the rows of the jobs, so it comes before they are deleted. */
const FORGET_REASONS_OF_JOBS = `
  update hf.audit
  set reason = ''
  where kind = 'job'
    and reason <> ''
    and item in (select id::text from hf.job where ${IS_PENDING_JOB})
    and ${isHeldSql()}`

/** $2 is the start of the tenant's IDs of runs. The entries keep who has done what, and when. */
const FORGET_DECISIONS = `
  with overrides as (delete from hf.override where tenant = $1::text)
  update hf.audit
  set reason = '',
    item = case kind when 'workflow' then $2::text when 'schedule' then $1::text || '/' else item end
  where case kind
      when 'workflow' then starts_with(item, $2::text)
      when 'schedule' then starts_with(item, $1::text || '/')
      when 'job' then strpos(action, ' tenant=' || to_json($1::text)::text) > 0
      when 'override' then strpos(name || ' for caller ', ' for tenant ' || $1::text || ' for caller ') > 0
    end
    and ${isHeldSql()}`

/** Erases a tenant in one database. @throws HF_USAGE (effect none) during a move or above `read committed`; HF_DB_* */
export async function eraseTenant(
  executor: Executor,
  tenant: string,
  operator: Operator,
): Promise<TenantErasure> {
  const select = async <Column extends string = 'count'>(text: string, params = [tenant]) => {
    const [row] = (await executor.query<Record<Column, string>>(text, params)).rows
    assert(row !== undefined, 'the statement selects one row')
    return row
  }
  const count = async (text: string, params?: string[]): Promise<number> =>
    Number((await select(text, params)).count)
  const { hasJobs, hasRuns, ...obstacles } = JSON.parse(
    (await select<'facts'>(READ_FACTS, [])).facts,
  )
  assertNoObstacle(obstacles)
  const idPrefix = qualifyId(tenant, '')
  const erased = { jobs: 0, runs: 0, schedules: 0, events: 0, responses: 0 }
  const isLeft = `select 1 as found where ${HAS_EVENTS_LEFT} or ${hasJobs === true ? HAS_JOBS_LEFT : 'false'}`
  if (hasJobs === true) await executor.query(FORGET_REASONS_OF_JOBS, [tenant])
  for (let round = 1; ; round += 1) {
    await executor.query(markConsumedSql(SELECT_EVENTS), [tenant])
    if (hasJobs === true) {
      erased.schedules += await count(DELETE_SCHEDULES)
      const { jobs, runs } = await select<'jobs' | 'runs'>(END_JOBS)
      erased.jobs += Number(jobs)
      erased.runs += Number(runs)
      await executor.query(ERASE_JOBS, [tenant, idPrefix])
    }
    if ((await executor.query(isLeft, [tenant])).rows.length === 0) break
    if (round === ROUNDS_MAX)
      throw new HoldfastError('HF_USAGE', {
        detail: 'the tenant keeps getting new work, so its erasure is incomplete',
        fix: 'Roll the transaction back, stop serving the requests of the tenant, and repeat the call.',
      })
  }
  // The relay locks rows of the outbox before it locks an edge.
  erased.events += await count(DELETE_OUTBOX)
  await executor.query(lockWaitingEdgesSql(IS_OWN_EVENT), [tenant])
  erased.events += await deleteWaiting(executor, `${IS_OWN_EVENT} and ${isHeldSql()}`, [tenant])
  const ending = `,"owner":${JSON.stringify(tenant)}}`
  erased.responses = await count(ERASE_RESPONSES, [labelOf(tenant), ending])
  for (const table of hasJobs === true ? ['job', 'waiting_event'] : ['waiting_event'])
    await executor.query(forgetLimitsSql(table), [tenant])
  if (hasRuns === true) await executor.query(FORGET_CHECKED_RUNS, [tenant])
  await executor.query(FORGET_DECISIONS, [tenant, idPrefix])
  const total = Object.values(erased).reduce((sum, each) => sum + each)
  const change = { kind: 'tenant', name: tenant, action: 'erase', count: total }
  const { text, params } = auditStatement(operator, change)
  await executor.query(text, params)
  return erased
}

function assertNoObstacle(facts: Readonly<Record<'isMoving' | 'hasOldSnapshot', boolean>>): void {
  if (facts.isMoving)
    throw new HoldfastError('HF_USAGE', {
      detail: 'a tenant cannot be erased while buckets are moving between shards',
      fix: 'Repeat this after the move.',
    })
  if (facts.hasOldSnapshot)
    throw new HoldfastError('HF_USAGE', {
      detail: 'this transaction would not see the work that the tenant has added since it began',
      fix: 'Erase the tenant in a transaction with the isolation level `read committed`.',
    })
}

/** Adds up the results of several databases. */
export function addErasures(parts: readonly TenantErasure[]): TenantErasure {
  const sum = (kind: keyof TenantErasure): number =>
    parts.reduce((total, each) => total + each[kind], 0)
  return {
    jobs: sum('jobs'),
    runs: sum('runs'),
    schedules: sum('schedules'),
    events: sum('events'),
    responses: sum('responses'),
  }
}
