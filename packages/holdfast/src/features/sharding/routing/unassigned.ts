/**
 * Makes the rows that Holdfast wrote before a service was sharded safe for a move.
 *
 * Workflows and events get their bucket from the declared shard keys. An inbox row holds only a hash of
 * its input, so its bucket is unknown. It is copied to every shard that receives a bucket, and
 * expires there as usual.
 *
 * Invariants:
 *   U1. No move starts while an unfinished workflow or job, a job's schedule, or an event that is ordered or
 *       cancelable, has no bucket.
 *   U2. A shard has all inbox rows without a bucket before it opens a bucket that it has received,
 *       including what compensations have changed in them.
 *   U3. No move starts that would separate a child workflow from a parent that still needs it.
 */
import { receivePrincipal } from '../../../execution/auth/index.ts'
import { type Database, UNASSIGNED_BUCKET } from '../../../db/index.ts'
import { assert, HoldfastError, isHoldfastError } from '../../../base/errors/index.ts'
import type {
  Principal,
  Schema,
  Service,
  ShardKeyContext,
  ShardKeyFunction,
} from '../../../model/index.ts'
import type { OutboxHeaders } from '../../../execution/outbox/index.ts'
import { decodeValue } from '../../jobs/index.ts'
import {} from '../../workflows/index.ts'
import { validate } from '../../../model/serialization/index.ts'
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
 * Assigns old workflows, events and streams to buckets, and copies the old inbox rows to `target`. Call it before
 * a move copies anything. It can be repeated.
 *
 * @throws HF_SHARD_MISMATCH if a row cannot be assigned (U1), HF_DB_*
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

/** Assigns old workflows, events and streams to buckets. @throws the errors of `prepareUnassignedRows` */
export async function assignBuckets(source: Source): Promise<void> {
  await assignAll(source, 'assign')
  // Their channels are hashes. A client that still needs one of them is told to reload.
  await source.database.query(`delete from hf.pushed_event where ${IS_UNASSIGNED}`, [], TIMEOUT)
}

const PASSES_MAX = 5

const FIND_UNFINISHED = `
  select from hf.workflow where ${IS_UNASSIGNED} and name = any($1::text[])
  union all select from hf.job_schedule where ${IS_UNASSIGNED}
  union all select from hf.job where ${IS_UNASSIGNED} and expires_at is null limit 1`

async function assignAll(source: Source, mode: AssignMode): Promise<void> {
  // Until a workflow or a job has a bucket, what it starts and emits has none either.
  for (let pass = 0; pass < PASSES_MAX; pass += 1) {
    await assignWorkflows(source, mode)
    await assignJobs(source, mode, JOB_SCHEDULES)
    await assignJobs(source, mode, JOBS)
    const names = source.service.workflows.map(({ name }) => name)
    if (
      mode === 'check' ||
      (await source.database.query(FIND_UNFINISHED, [names], TIMEOUT)).rowCount === 0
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

/** Copies the old inbox rows that compensations have changed. Call it after the seal (U2). */
export async function syncUnassignedInbox(source: Database, target: Database): Promise<void> {
  await copyInbox(source, target, `state = 'cancelled'`)
}

interface WorkflowRow {
  readonly name: string
  readonly id: string
  readonly status: string
  readonly progress: Parameters<typeof decodeState>[1]
  readonly principal: Principal | null
  readonly signal: { readonly event: string; readonly payload: unknown } | null
}

type WorkflowWithParent = WorkflowRow & { readonly parent: WorkflowRow | null }

const WORKFLOW_COLUMNS = `name, id, status, progress - 'steps' as progress, context->'principal' as principal,
    signals->0 as signal`

// A workflow that this release does not declare has finished, or the release would not have started.
const SELECT_WORKFLOWS = `
  select ${WORKFLOW_COLUMNS}, (select to_json(parent) from (select ${WORKFLOW_COLUMNS} from hf.workflow
      where name = child.context->'parent'->>'name' and id = child.context->'parent'->>'id' and name = any($1::text[])
        and hf.is_parent_open(child.context->'parent')) as parent) as parent
  from hf.workflow as child where ${IS_UNASSIGNED} and name = any($1::text[]) and (name, id) > ($2, $3)
  order by name, id limit ${PAGE_ROWS}`

// The new token ends a run that has no fence. The workflow continues from its last checkpoint.
const ASSIGN_WORKFLOWS = `
  with given as (select * from unnest($1::text[], $2::text[], $3::int[]) as given(name, id, bucket)),
  entries as (update hf.audit as entry set bucket = given.bucket from given
    where entry.kind = 'workflow' and entry.name = given.name and entry.item = given.id)
  update hf.workflow set bucket = given.bucket, owner = null, is_ready = is_ready or owner is not null,
    token = token + (owner is not null)::int, xid = pg_current_xact_id()
  from given where workflow.name = given.name and workflow.id = given.id and workflow.${IS_UNASSIGNED}`

// It needs its own snapshot, because `ASSIGN_WORKFLOWS` may have waited for a checkpoint that archived steps.
const ASSIGN_STEPS = `
  update hf.workflow_step as step set bucket = given.bucket
  from unnest($1::text[], $2::text[], $3::int[]) as given(name, id, bucket)
  where step.name = given.name and step.id = given.id and step.${IS_UNASSIGNED}`

async function assignWorkflows({ service, database }: Source, mode: AssignMode): Promise<void> {
  const names = service.workflows.map(({ name }) => name)
  for (let after: readonly string[] = ['', '']; ;) {
    const { rows } = await database.query<WorkflowWithParent>(
      SELECT_WORKFLOWS,
      [names, ...after],
      TIMEOUT,
    )
    const last = rows.at(-1)
    if (last === undefined) return
    // The repair of a restored shard also assigns buckets, and this must not stop it.
    if (mode === 'check') for (const row of rows) await verifyParentBucket(service, row)
    const buckets = await Promise.all(rows.map((row) => bucketOfWorkflow(service, row)))
    const params = [rows.map(({ name }) => name), rows.map(({ id }) => id), buckets]
    const statements = [ASSIGN_WORKFLOWS, ASSIGN_STEPS].map((text) => ({ text, params }))
    if (mode === 'assign') await database.transaction(TIMEOUT, (tx) => tx.queryAll(statements))
    after = [last.name, last.id]
  }
}

async function verifyParentBucket(service: Service, child: WorkflowWithParent): Promise<void> {
  const { name, parent } = child
  if (parent === null) return
  if ((await bucketOfWorkflow(service, child)) === (await bucketOfWorkflow(service, parent))) return
  throw new HoldfastError('HF_SHARD_MISMATCH', {
    detail: `service '${service.name}' has a workflow '${name}' from before it was sharded, whose shard key differs from that of its parent '${parent.name}'`,
    fix: 'Make their shardBy return the same key, or wait until the parent has finished.',
  })
}

async function bucketOfWorkflow(service: Service, row: WorkflowRow): Promise<number> {
  const workflow = service.workflows.find(({ name }) => name === row.name)
  assert(workflow !== undefined, 'only declared workflows are selected')
  const principal = row.principal ?? undefined
  try {
    if (row.status !== 'unmatched') {
      const { value: state } = await decodeState(workflow, row.progress)
      return evaluate(service, workflow.shardBy, { state, principal })
    }
    const subscription = service.subscriptions.find(
      ({ event }) => `${event.contract}.${event.name}` === row.signal?.event,
    )
    const event = await parse(subscription?.event.payload, row.signal?.payload)
    return evaluate(service, subscription?.shardBy, { event, principal })
  } catch (cause) {
    throw unassignedError(service, `a workflow '${row.name}'`, {
      fix: 'Make its shardBy return a key for the stored state, or wait until the workflow is no longer retained.',
      cause,
    })
  }
}

interface JobRow {
  readonly position: readonly string[]
  readonly name: string
  readonly version: number
  readonly input: string | null
  readonly principal: Principal | null
  readonly parentBucket: number | null
  readonly isFinished: boolean
}

const SELECT_JOBS = `
  select array[name, tenant, id::text] as position, name, version, input::text, context->'principal' as principal,
    (select bucket from hf.workflow where name = parent->>'name' and id = parent->>'id') as "parentBucket",
    expires_at is not null as "isFinished"
  from hf.job where ${IS_UNASSIGNED} and (name, tenant, id) > ($1, $2, $3::uuid)
  order by name, tenant, id limit ${PAGE_ROWS}`

// A running attempt has no fence, so it loses its lease. The job continues when that has expired.
const ASSIGN_JOBS = `
  update hf.job set bucket = given.bucket, owner = null
  from json_to_recordset($1::text::json) as given(position text[], bucket int)
  where (name, tenant, id) = (position[1], position[2], position[3]::uuid) and job.${IS_UNASSIGNED}`

const JOBS = { select: SELECT_JOBS, assign: ASSIGN_JOBS, what: 'a job', remedy: 'cancel the job' }

const JOB_SCHEDULES = {
  select: `
    select array[name, tenant, id] as position, name, version, input::text, context->'principal' as principal,
      null as "parentBucket", false as "isFinished"
    from hf.job_schedule where ${IS_UNASSIGNED} and (name, tenant, id) > ($1, $2, $3)
    order by name, tenant, id limit ${PAGE_ROWS}`,
  assign: `
    update hf.job_schedule as stored set bucket = given.bucket
    from json_to_recordset($1::text::json) as given(position text[], bucket int)
    where (name, tenant, id) = (position[1], position[2], position[3]) and stored.${IS_UNASSIGNED}`,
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
    const given = await Promise.all(
      rows.map(async (row) => ({
        position: row.position,
        bucket: await bucketOfJob(service, row, table),
      })),
    )
    if (mode === 'assign') await database.query(table.assign, [JSON.stringify(given)], TIMEOUT)
    after = last.position
  }
}

async function bucketOfJob(service: Service, row: JobRow, table: typeof JOBS): Promise<number> {
  if (row.parentBucket !== null) return row.parentBucket
  const job = service.jobs.find(({ name }) => name === row.name)
  try {
    const input = job && (await decodeValue(job, 'input', row.input, row.version))
    return evaluate(service, job?.shardBy, { input, principal: row.principal ?? undefined })
  } catch (cause) {
    if (row.isFinished) return UNASSIGNED_BUCKET
    const fix = `Make its shardBy return a key for the stored input, or ${table.remedy}.`
    throw unassignedError(service, `${table.what} '${row.name}'`, { fix, cause })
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
  where ${IS_UNASSIGNED} and starts_with(edge, $1 || '>') and (key <> '' or headers ? 'cancelable')
    and (edge, partition, seq) > ($2, $3::smallint, $4::bigint)
  order by edge, partition, seq limit ${PAGE_ROWS}`

const SELECT_WAITING = `
  select array[name, tenant, id::text] as position, event_id as id, payload, headers from hf.waiting_event
  where ${IS_UNASSIGNED} and starts_with(name, $1 || '>') and ordering_key <> '' and (name, tenant, id) > ($2, $3, $4::uuid)
  order by name, tenant, waiting_event.id limit ${PAGE_ROWS}`

const ASSIGN_EVENTS = `
  with given as (select * from unnest($1::text[], $2::int[]) as given(id, bucket)),
  cancelable as (update hf.cancelable_event as event set bucket = given.bucket from given
    where event.id = given.id),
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
