/**
 * Makes the rows that Holdfast wrote before a service was sharded safe for a move.
 *
 * Jobs, runs and events get their bucket from the declared shard keys. An inbox row holds only a hash of
 * its input, so its bucket is unknown. It is copied to every shard that receives a bucket, and
 * expires there as usual.
 *
 * Invariants:
 *   unassigned-work-blocks-moves: No move starts while an unfinished job, a retained run, a job's schedule, or an event
 *     that is ordered or kept for a run, has no bucket.
 *   unassigned-inbox-rows-arrive-first: A shard has all inbox rows without a bucket before it opens a bucket that it
 *     has received, including what compensations have changed in them.
 *   moves-keep-children-with-parents: No move starts that would separate a child from a parent that still needs it.
 */
import { INPUT_VERSION_SQL } from '../../../core/db/tables/copies.ts'
import { receivePrincipal } from '../../../core/runtime/principal.ts'
import type { Database } from '../../../core/db/database.ts'
import { UNASSIGNED_BUCKET } from '../../../core/db/tables/buckets.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import { eventSourcesOf } from '../../../core/model/workflows/workflow.ts'
import type { Principal } from '../../../core/model/principal.ts'
import type { Schema } from '../../../core/model/schema.ts'
import type { Service } from '../../../services/model/service.ts'
import type { ShardKeyContext } from '../declarations/sharding.ts'
import type { ShardKeyFunction } from '../../../core/model/shard-key.ts'
import { WORKFLOW_JOB_PREFIX } from '../../../core/model/jobs/job.ts'
import type { OutboxHeaders } from '../../../core/events/outbox/stored-event.ts'
import { IS_EXPIRED_SQL } from '../../../core/jobs/failures.ts'
import { decodeValue } from '../../../core/jobs/values.ts'
import { validate } from '../../../core/model/serialization/validate.ts'
import { bucketOf } from './bucket.ts'
import { type AssignMode, assignStreams } from './unassigned-streams.ts'

/** The shard that a move takes buckets from. */
interface Source {
  readonly service: Service
  readonly database: Database
}

const PAGE_ROWS = 200
const TIMEOUT = { timeoutMs: 60_000 }
const SCAN = { timeoutMs: 3_600_000, readOnly: true }
const IS_UNASSIGNED = `bucket = ${UNASSIGNED_BUCKET}`

/**
 * Assigns old jobs, runs, events and streams to buckets, and copies the old inbox rows to `target`. Call it before
 * a move copies anything. It can be repeated.
 *
 * @throws HF_SHARD_MISMATCH if a row cannot be assigned (unassigned-work-blocks-moves), HF_DB_*
 */
export async function prepareUnassignedRows(source: Source, target: Database): Promise<void> {
  await assignBuckets(source)
  await copyMissingInbox(source.database, target)
}

/** Returns why `prepareUnassignedRows` would fail, and changes nothing. @throws HF_DB_* */
export async function findUnassignedProblems(source: Source): Promise<readonly string[]> {
  try {
    await assignAll(source, 'check')
    if (
      (await source.database.query(`select from hf.job_rate where ${IS_UNASSIGNED} limit 1`))
        .rowCount > 0
    )
      return [
        `a rate in hf.job_rate was set before the service was sharded. Call setRate again for each row with ${IS_UNASSIGNED}`,
      ]
    return []
  } catch (error) {
    if (!isHoldfastError(error, 'HF_SHARD_MISMATCH')) throw error
    return [`${error.detail}. ${error.fix}`]
  }
}

/** Assigns old jobs, runs, events and streams to buckets. @throws the errors of `prepareUnassignedRows` */
export async function assignBuckets(source: Source): Promise<void> {
  await assignAll(source, 'assign')
  // Their channels are hashes. A client that still needs one of them is told to reload.
  await source.database.query(`delete from hf.pushed_event where ${IS_UNASSIGNED}`, [], TIMEOUT)
}

const PASSES_MAX = 5

const FIND_UNFINISHED = `
  select from hf.job_schedule where ${IS_UNASSIGNED}
  union all select from hf.job where ${IS_UNASSIGNED} and expires_at is null limit 1`

async function assignAll(source: Source, mode: AssignMode): Promise<void> {
  // Until a run or a job has a bucket, what it starts and emits has none either.
  for (let pass = 0; pass < PASSES_MAX; pass += 1) {
    await assignJobs(source, mode, JOB_SCHEDULES)
    await assignJobs(source, mode, JOBS)
    if (
      mode === 'check' ||
      (await source.database.query(FIND_UNFINISHED, [], TIMEOUT)).rowCount === 0
    ) {
      await assignEvents(source, mode)
      await assignStreams(source.service, source.database, mode)
      return
    }
  }
  throw unassignedError(source.service, 'new work', {
    fix: 'Stop the instances of the unsharded release, and try again.',
    cause: undefined,
  })
}

/**
 * Copies the old inbox rows that compensations have changed. Call it after the seal
 * (unassigned-inbox-rows-arrive-first).
 */
export async function syncUnassignedInbox(source: Database, target: Database): Promise<void> {
  await copyInbox(source, target, `state = 'cancelled'`)
}

interface JobRow {
  readonly position: readonly string[]
  readonly name: string
  readonly bucket: number
  readonly version: number
  readonly input: string | null
  readonly principal: Principal | null
  /** The first event of a run that has not started. */
  readonly event?: { readonly type: string; readonly payload: string } | null
  /** The run that still needs this job or run. */
  readonly parent?: JobRow | null
  readonly isFinished?: boolean
  readonly isExpired?: boolean
}

const JOB_COLUMNS = `array[name, tenant, id::text] as position, name, bucket,
  ${INPUT_VERSION_SQL} as version, input::text`

// A run that has not started knows only the tenant of its events.
const SELECT_JOBS = `
  select ${JOB_COLUMNS},
    case when status = 'unmatched' and tenant <> '' then jsonb_build_object('tenant', tenant) else context->'principal' end as principal,
    (select json_build_object('type', type, 'payload', payload) from hf.workflow_event
      where run = job.id and job.status = 'unmatched' order by number limit 1) as event,
    (select to_json(found) from (select ${JOB_COLUMNS}, context->'principal' as principal from hf.job as run
      where (name, tenant, id) = (job.parent->>'name', job.parent->>'tenant', (job.parent->>'id')::uuid)
        and hf.is_job_needed(job.parent)) as found) as parent,
    expires_at is not null as "isFinished", ${IS_EXPIRED_SQL} as "isExpired"
  from hf.job as job where ${IS_UNASSIGNED} and (name, tenant, id) > ($1, $2, $3::uuid)
  order by name, tenant, id limit ${PAGE_ROWS}`

const GIVEN = 'json_to_recordset($1::text::json) as given(position text[], bucket int)'

// A running attempt has no fence, so it loses its lease. The job continues when that has expired.
const ASSIGN_JOBS = `
  with assigned as (
    update hf.job set bucket = given.bucket, owner = null from ${GIVEN}
    where (name, tenant, id) = (position[1], position[2], position[3]::uuid) and job.${IS_UNASSIGNED}
    returning name, run_id, job.bucket)
  update hf.audit as entry set bucket = assigned.bucket from assigned
  where kind = 'workflow' and entry.name = substr(assigned.name, ${WORKFLOW_JOB_PREFIX.length + 1}) and item = run_id`

// These need their own snapshots, because `ASSIGN_JOBS` may have waited for a transaction that added rows.
const ASSIGN_ROWS_OF_RUNS = [
  'workflow_step',
  'workflow_event',
  'workflow_event_key',
  'workflow_output',
].map(
  (table) => `update hf.${table} as stored set bucket = given.bucket from ${GIVEN}
    where run = position[3]::uuid and stored.${IS_UNASSIGNED}`,
)

const JOBS = {
  select: SELECT_JOBS,
  assign: [ASSIGN_JOBS, ...ASSIGN_ROWS_OF_RUNS],
  what: 'a job',
  remedy: 'cancel the job',
}

const JOB_SCHEDULES = {
  select: `
    select ${JOB_COLUMNS}, context->'principal' as principal
    from hf.job_schedule where ${IS_UNASSIGNED} and (name, tenant, id) > ($1, $2, $3)
    order by name, tenant, id limit ${PAGE_ROWS}`,
  assign: [
    `update hf.job_schedule as stored set bucket = given.bucket from ${GIVEN}
    where (name, tenant, id) = (position[1], position[2], position[3]) and stored.${IS_UNASSIGNED}`,
  ],
  what: 'a schedule of the job',
  remedy: 'remove the schedule',
}

async function assignJobs(
  { service, database }: Source,
  mode: AssignMode,
  table: typeof JOBS,
): Promise<void> {
  for (let after: readonly string[] = ['', '', '0'.repeat(32)]; ;) {
    const { rows } = await database.query<JobRow>(table.select, after, TIMEOUT)
    const last = rows.at(-1)
    if (last === undefined) return
    // The repair of a restored shard also assigns buckets, and this must not stop it.
    if (mode === 'check') for (const row of rows) await verifyParentBucket(service, row)
    const given = await Promise.all(
      rows.map(async (row) => ({
        position: row.position,
        bucket: await bucketOfJob(service, row, table),
      })),
    )
    const statements = table.assign.map((text) => ({ text, params: [JSON.stringify(given)] }))
    if (mode === 'assign') await database.transaction(TIMEOUT, (tx) => tx.queryAll(statements))
    after = last.position
  }
}

// A child job follows its parent, and a later cycle of a run has another input than the one that placed it.
const SAMPLE_JOBS = ['scheduled', 'ready']
  .map(
    (status) => `select sample.* from unnest($1::text[]) as declared(wanted), lateral (
      select ${JOB_COLUMNS}, context->'principal' as principal from hf.job
      where name = wanted and status = '${status}' and bucket >= 0 and parent is null
        and case when run_id is not null then checkpoint->'startedAtMs' end is null limit 20) as sample`,
  )
  .join(' union all ')

/** Checks a sample of the waiting jobs and runs. @throws HF_SHARD_MISMATCH if one of them now has another shard key. */
export async function verifyWaitingJobs({ service, database }: Source): Promise<void> {
  const names = service.jobs.filter(({ shardBy }) => shardBy).map(({ name }) => name)
  if (names.length === 0) return
  for (const row of (await database.query<JobRow>(SAMPLE_JOBS, [names])).rows) {
    // A job whose input cannot be read is parked when it is claimed.
    const placed = await bucketOfJob(service, { ...row, bucket: UNASSIGNED_BUCKET }, JOBS).catch(
      () => row.bucket,
    )
    if (placed === row.bucket) continue
    throw new HoldfastError('HF_SHARD_MISMATCH', {
      detail:
        `'${row.name}' has waiting work in bucket ${row.bucket}, but its \`shardBy\` now returns a key of ` +
        `bucket ${placed}. Handlers with the new key would not find that work`,
      fix: 'Restore the previous `shardBy` until that work has finished, or declare the new one under another name.',
    })
  }
}

/** Handlers find a run by its own shard key, so it cannot simply follow its parent, as a job does. */
async function verifyParentBucket(service: Service, child: JobRow): Promise<void> {
  const { name, parent } = child
  if (!parent || !name.startsWith(WORKFLOW_JOB_PREFIX)) return
  const [own, parents] = await Promise.all(
    [child, parent].map((row) => bucketOfJob(service, { ...row, parent: null }, JOBS)),
  )
  if (own === parents || own === UNASSIGNED_BUCKET) return
  throw new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${service.name}' has a run of '${workflowOf(child)}' from before it was sharded, whose shard key differs from that of its parent '${workflowOf(parent)}'`,
    fix: 'Make their shardBy return the same key, or wait until the parent has finished.',
  })
}

function workflowOf({ name }: JobRow): string {
  return name.slice(WORKFLOW_JOB_PREFIX.length)
}

async function bucketOfJob(service: Service, row: JobRow, table: typeof JOBS): Promise<number> {
  if (row.bucket !== UNASSIGNED_BUCKET) return row.bucket
  if (row.parent) return bucketOfJob(service, row.parent, table)
  const job = service.jobs.find(({ name }) => name === row.name)
  const workflow = service.workflows.find((each) => each.job === job)
  const principal = row.principal ?? undefined
  try {
    if (workflow !== undefined && row.event) {
      const source = eventSourcesOf(workflow).find(({ type }) => type === row.event?.type)
      const event = await parse(source?.event.payload, JSON.parse(row.event.payload))
      return evaluate(service, source?.shardBy, { event, principal })
    }
    const input = job && (await decodeValue(job, 'input', row.input, row.version))
    return evaluate(service, job?.shardBy, { input, principal })
  } catch (cause) {
    // A finished run must keep its ID from being started again.
    if (row.isFinished && (workflow === undefined || row.isExpired)) return UNASSIGNED_BUCKET
    const [what, remedy] = workflow
      ? [
          `a run of '${workflow.name}'`,
          'wait until the run is no longer retained. If it has failed, dismiss it first',
        ]
      : [`${table.what} '${row.name}'`, table.remedy]
    const fix = row.event
      ? 'It has events but has not started. Start it, or wait until they are no longer retained.'
      : `Make its shardBy return a key for the stored input, or ${remedy}.`
    throw unassignedError(service, what, { fix, cause })
  }
}

interface EventRow {
  readonly position: readonly string[]
  readonly id: string
  readonly payload: unknown
  readonly headers: OutboxHeaders
}

// Other rows have no order to keep, or are events of other services that wait for a retry here.
const SELECT_UNSENT = `
  select array[edge, partition::text, seq::text] as position, id, payload, headers from hf.outbox
  where ${IS_UNASSIGNED} and starts_with(edge, $1 || '>') and key <> ''
    and (edge, partition, seq) > ($2, $3::smallint, $4::bigint)
  order by edge, partition, seq limit ${PAGE_ROWS}`

const SELECT_WAITING = `
  select array[name, tenant, id::text] as position, event_id as id, payload, headers from hf.waiting_event
  where ${IS_UNASSIGNED} and starts_with(name, $1 || '>') and ordering_key <> '' and (name, tenant, id) > ($2, $3, $4::uuid)
  order by name, tenant, waiting_event.id limit ${PAGE_ROWS}`

const ASSIGN_EVENTS = `
  with given as (select * from unnest($1::text[], $2::int[]) as given(id, bucket)),
  waiting as (update hf.waiting_event as event set bucket = given.bucket from given
    where event.event_id = given.id and event.${IS_UNASSIGNED})
  update hf.outbox set bucket = given.bucket from given
  where outbox.id = given.id and outbox.${IS_UNASSIGNED}`

/** Events move from the outbox to the queue meanwhile, so the queue comes last. */
async function assignEvents(source: Source, mode: AssignMode): Promise<void> {
  await assignEventPages(source, mode, SELECT_UNSENT, ['', '0', '0'])
  await assignEventPages(source, mode, SELECT_WAITING, ['', '', '0'.repeat(32)])
}

async function assignEventPages(
  { service, database }: Source,
  mode: AssignMode,
  select: string,
  start: readonly string[],
): Promise<void> {
  for (let after = start; ;) {
    const { rows } = await database.query<EventRow>(select, [service.name, ...after], TIMEOUT)
    const last = rows.at(-1)
    if (last === undefined) return
    const buckets = await Promise.all(rows.map((row) => bucketOfEvent(service, row)))
    if (mode === 'assign')
      await database.query(ASSIGN_EVENTS, [rows.map(({ id }) => id), buckets], TIMEOUT)
    after = last.position
  }
}

async function bucketOfEvent(service: Service, { payload, headers }: EventRow): Promise<number> {
  const name = headers.event.slice(service.name.length + 1)
  const { operations, principal: schema } = service.contract['~contract']
  const declared = operations[name]
  try {
    const event = await parse(declared?.kind === 'event' ? declared.payload : undefined, payload)
    const received =
      schema && headers.principal && (await receivePrincipal(schema, headers.principal))
    const principal = received && 'principal' in received ? received.principal : undefined
    return evaluate(service, service.shardBy?.[name], { event, principal })
  } catch (cause) {
    throw unassignedError(service, `an undelivered event ${headers.event}`, {
      fix: `Add \`${name}: ({ event }) => ...\` to the service's shardBy, or wait until these events are delivered.`,
      cause,
    })
  }
}

/** A payload of an older version is passed as it is stored. */
async function parse(schema: Schema | undefined, payload: unknown): Promise<unknown> {
  const result = schema && (await validate(schema, payload))
  return result === undefined || result.issues !== undefined ? payload : result.value
}

function evaluate(
  { db }: Service,
  shardBy: ShardKeyFunction | 'all-shards' | undefined,
  context: ShardKeyContext,
): number {
  assert(db.sharding !== undefined, 'only a sharded service moves buckets')
  // The function was declared for this context.
  return bucketOf(
    db.sharding,
    typeof shardBy === 'function' ? shardBy(context as never) : undefined,
  )
}

function unassignedError(
  { name }: Service,
  subject: string,
  options: { readonly fix: string; readonly cause: unknown },
): HoldfastError {
  const detail = `service '${name}' has ${subject} from before it was sharded, whose shard key is unknown`
  return new HoldfastError('HF_SHARD_MISMATCH', { detail, ...options })
}

// Only a compensation changes such a row. One that has finished is never overwritten.
const UPSERT_INBOX = `
  insert into hf.inbox as inbox (id, kind, state, fingerprint, status, response, created_at)
  select id, kind, state, decode(fingerprint, 'hex'), status, response, created_at
  from json_to_recordset($1::text::json) as given(id uuid, kind int, state text, fingerprint text,
    status int, response text, created_at timestamptz)
  on conflict (id) do update set (state, fingerprint, status, response, created_at) =
    (excluded.state, excluded.fingerprint, excluded.status, excluded.response, excluded.created_at)
  where inbox.${IS_UNASSIGNED} and excluded.state <> 'done'
    and (inbox.state = 'done' or inbox.response is not null or inbox.status is null)`

/** Groups the rows that expire together. */
const GROUP = `kind || ' ' || extract(epoch from created_at)::bigint / 3600`

const SELECT_DIGESTS = `
  select ${GROUP} as name, sum(uuid_hash_extended(id, 0))::text as digest
  from hf.inbox where ${IS_UNASSIGNED} and state <> 'dead' group by 1 order by 1`

interface Digest {
  readonly name: string
  readonly digest: string
}

/**
 * Copies only the hours in which the shards differ, so a later move sends little. A watermark would
 * miss rows that commit late, or that reach the source from a third shard.
 */
async function copyMissingInbox(source: Database, target: Database): Promise<void> {
  const [wanted, present] = await Promise.all([readDigests(source), readDigests(target)])
  const known = new Set(present.map((row) => JSON.stringify(row)))
  const missing = wanted.filter((row) => !known.has(JSON.stringify(row)))
  if (missing.length === 0) return
  const condition = `state <> 'dead' and ${GROUP} in (select unnest($2::text[]))`
  await copyInbox(source, target, condition, [missing.map(({ name }) => name)])
}

async function readDigests(database: Database): Promise<readonly Digest[]> {
  return (await database.transaction(SCAN, (tx) => tx.query<Digest>(SELECT_DIGESTS))).rows
}

async function copyInbox(
  source: Database,
  target: Database,
  condition: string,
  params: readonly unknown[] = [],
): Promise<void> {
  const select = `
    select id, kind, state, encode(fingerprint, 'hex') as fingerprint, status, response,
      to_json(created_at) #>> '{}' as created_at
    from hf.inbox where ${IS_UNASSIGNED} and ${condition} and id > $1::uuid
    order by id limit ${PAGE_ROWS}`
  for (let after = '0'.repeat(32); ;) {
    const { rows } = await source.query<{ id: string }>(select, [after, ...params], TIMEOUT)
    const last = rows.at(-1)
    if (last !== undefined) await target.query(UPSERT_INBOX, [JSON.stringify(rows)], TIMEOUT)
    if (last === undefined || rows.length < PAGE_ROWS) return
    after = last.id
  }
}
