/**
 * Enqueues jobs in a transaction that the caller has opened. The SQL is in `enqueue.sql`.
 *
 * Invariants:
 *   job-exists-with-its-commit: A job exists if and only if the transaction that enqueued it commits.
 *   entries-are-validated-before-writing: All entries are validated before the first is written.
 *   unique-index-assigns-keys: A unique index decides which job has a key, so concurrent transactions agree. It allows
 *     two unfinished jobs for each key: one that has started, and one that follows it.
 *   only-unstarted-jobs-are-joined: An entry joins only a job that has not started, and locks it. That job therefore
 *     starts after the commit. The exception is `'ignore-until-finished'`.
 *   replacement-locks-the-running-job: An entry that replaces a running job locks it, so that it cannot schedule a
 *     retry before the commit.
 *   joins-cannot-starve-a-job: Overlapping transactions cannot keep a job locked. A claim that skips a locked job names
 *     it in its lane's turn. The next entry that joins the job then seals it: it sets `started_at` to just before
 *     `enqueued_at`. Later entries treat the job as running and follow it, so it is free once that transaction has
 *     committed.
 */
import { hash } from 'node:crypto'
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { type DueTime, toDueTime } from '../base/time/delay.ts'
import { uuid } from '../base/world/random.ts'
import type { World } from '../base/world/world.ts'
import type { Executor, Statement } from '../db/connection.ts'
import { PRIORITY_MAX } from '../queue/tables.ts'
import { PRODUCER_CONDITION } from '../db/producer.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { EnqueuedJob, EnqueueOptions, StartOptions } from '../model/jobs/job-client.ts'
import type { Job } from '../model/jobs/job.ts'
import { accountNameOf, type Actor, currentContext } from '../telemetry/context.ts'
import { formatTraceparent, type Trace } from '../telemetry/trace-context.ts'
import type { StoredValues } from '../runtime/background/stored-values.ts'
import { currentOrigins } from '../runtime/origins.ts'
import { noteStarted } from '../transaction/erased-responses.ts'
import { forTenant, storedPrincipalOf } from './actor.ts'
import { jobValues } from './values.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { encrypt } from '../encryption/values.ts'

/** One declared job, as one principal uses it in one transaction. */
export interface JobAccess {
  readonly job: Job
  readonly executor: Executor
  /** True if the executor commits each statement by itself. */
  readonly isAutocommit?: boolean
  /** Sends a statement with the transaction's next round trip. Missing if the transaction cannot do that. */
  readonly defer?: (statement: Statement) => Promise<void>
  readonly world: Pick<World, 'clock' | 'random'>
  readonly principal: Actor | undefined
  readonly keyring: Keyring | undefined
  /** The span that asks for the work. @defaultValue that of the current operation */
  readonly trace?: Trace | undefined
  /** Checks that a job belongs to the transaction's bucket, and returns its shard key. */
  readonly place?: ((input: unknown, key: string) => string) | undefined
  /** Checks that the jobs with a key belong to the transaction's bucket. */
  readonly placeKey?: (key: string) => void
  /** Tells the workers. `ids` omits jobs that were only replaced, or that are still running. */
  onChange(change: 'enqueued' | 'canceled', ids: readonly string[]): Promise<void> | void
  /** Tells the workers about a job whose delay ends before they would poll. */
  onDueSoon?(): Promise<void> | void
}

/** The step of a workflow that has started a job or a run. */
export interface JobParent {
  /** The primary key of the parent's row. */
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly runId: string
  readonly cycle: number
  /** The step's idempotency key. */
  readonly key: string
  /** True if the parent can still fail, and then compensates the child even if it has completed. */
  readonly mayUndo: boolean
  /** When the end of the child wakes the parent. */
  readonly wakes: 'always' | 'on-failure' | undefined
}

/** A job to enqueue. */
export interface JobEntry extends EnqueueOptions {
  readonly input: unknown
}

interface NewJob {
  readonly id: string
  readonly key: string
  readonly priority: number
  readonly unique_key: string | undefined
  readonly input: string | undefined
  readonly in_ms: number | undefined
  readonly at_ms: number | undefined
  readonly position: number
  readonly idempotency_key?: string | undefined
}

/** A job whose input waits outside the heap until its statement is sent, if it belongs to a large batch. */
interface HeldJob extends Omit<NewJob, 'input'> {
  readonly tenant: string
  readonly input: string | Buffer | undefined
}

/** A batch needs several statements, but the executor commits each by itself. Nothing has been written. */
export class TransactionNeededError extends Error {}

const { checkKey, checkUniqueKey, invalidValue, serializeBounded } = jobValues

/** An idle worker finds a later job in time by itself (probes-find-outside-work in `idle-backoff.ts`). */
const SOON_MS = 5_000

const ENTRIES_MAX = 10_000
const BATCH_BYTES_MAX = 67_108_864

/** The inputs of one statement. Sending it takes several copies of them. */
const STATEMENT_BYTES_MAX = 8_388_608

/** Enqueues jobs, and returns them in order. @throws HF_JOB_INVALID (effect none), TransactionNeededError */
export async function enqueueJobs(
  access: JobAccess,
  entries: readonly JobEntry[],
  parent?: JobParent,
  idempotencyKeys: readonly string[] = [],
): Promise<EnqueuedJob[]> {
  if (!(entries.length <= ENTRIES_MAX))
    throw invalidValue(
      `enqueueMany takes an array of at most ${ENTRIES_MAX} jobs. Call it for each part`,
    )
  const rows: HeldJob[] = []
  let totalBytes = 0
  for (const entry of entries) {
    const own = forTenant(access, entry.tenant, jobValues)
    const checked = await toRow(own, entry, rows.length)
    const tenant = own.principal?.tenant ?? ''
    const input = encryptInput(access, tenant, checked)
    totalBytes += Buffer.byteLength(input ?? '')
    if (totalBytes > BATCH_BYTES_MAX)
      throw invalidValue(
        `the inputs of enqueueMany have more than ${BATCH_BYTES_MAX} bytes, which is the limit. Call it for each part`,
      )
    const isLarge = totalBytes > STATEMENT_BYTES_MAX
    if (isLarge && access.isAutocommit === true) throw new TransactionNeededError()
    rows.push({
      ...checked,
      tenant,
      input: isLarge && input !== undefined ? Buffer.from(input) : input,
      idempotency_key: idempotencyKeys[rows.length],
    })
  }
  const isAsked = access.job.run === undefined && hasDuplicates(rows)
  const onDuplicate = isAsked ? await readOnDuplicate(access) : access.job.onDuplicate
  const distinct = withoutDuplicates(onDuplicate, rows)
  const holders = new Map<string | undefined, string>()
  for (const part of totalBytes > STATEMENT_BYTES_MAX
    ? splitByBytes(access.job, distinct)
    : [distinct])
    for (const [key, id] of await insert(access, part, parent)) holders.set(key, id)
  const enqueued = rows.map((row) => {
    const id = holders.get(row.unique_key) ?? row.id
    return { id, isNew: id === row.id }
  })
  await access.onChange(
    'enqueued',
    enqueued.flatMap(({ id, isNew }) => (isNew ? id : [])),
  )
  if (rows.some((row) => isDueSoon(row.in_ms, row.at_ms, access.world.clock)))
    await access.onDueSoon?.()
  return enqueued
}

/** An entry with a unique key can replace the input of another job (`SHARED_ID_SQL`). */
function encryptInput(
  { keyring, job }: JobAccess,
  tenant: string,
  row: NewJob,
): string | undefined {
  if (keyring?.isEncrypting !== true) return row.input
  return encrypt(
    { keyring, name: job.name, tenant, id: row.unique_key ?? row.id },
    'input',
    row.input,
  )
}

/** True if a delay or a time is too close for the workers to find it by polling. */
export function isDueSoon(
  inMs: number | undefined,
  atMs: number | undefined,
  clock: World['clock'],
): boolean {
  const delayMs = atMs === undefined ? (inMs ?? 0) : atMs - clock.wallMs()
  return delayMs > 0 && delayMs <= SOON_MS
}

/** Validates an entry. @throws HF_JOB_INVALID (effect none) */
export async function toRow(
  { job, world, principal, place }: JobAccess,
  entry: JobEntry,
  position: number,
): Promise<NewJob> {
  assertKnownOptions(`enqueue of '${job.name}'`, entry, [
    'input',
    'delay',
    'priority',
    'tenant',
    'uniqueKey',
  ])
  const { input, uniqueKey } = entry
  const { priority, due } = checkStart(entry, jobValues)
  const { text, parsed } = await serializeBounded(job.input, input, `the input of '${job.name}'`)
  // The function was declared for this job's input.
  const key = job.key ? checkKey(job.key(parsed as never), `the key of '${job.name}'`) : ''
  const scope = [job.name, principal?.tenant, place?.(parsed, key) ?? principal?.tenant]
  return {
    id: uuid(world.random, world.clock.wallMs()),
    key,
    priority,
    unique_key:
      uniqueKey === undefined
        ? undefined
        : hash('sha256', JSON.stringify([scope, checkUniqueKey(uniqueKey)]), 'base64url'),
    input: text,
    in_ms: due?.inMs,
    at_ms: due?.atMs,
    position,
  }
}

/** Checks the `delay` and the `priority` of a job or a run. @throws the error of `values` (effect none) */
export function checkStart(
  { delay, priority = 0 }: StartOptions,
  values: StoredValues,
): { readonly priority: number; readonly due: DueTime | undefined } {
  if (!Number.isInteger(priority) || Math.abs(priority) > PRIORITY_MAX)
    throw values.invalidValue(
      `priority must be an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}`,
    )
  return { priority, due: delay === undefined ? undefined : toDueTime(delay, values.invalidValue) }
}

const keyOf = (row: HeldJob): string => row.unique_key ?? row.id

function hasDuplicates(rows: readonly HeldJob[]): boolean {
  return new Set(rows.map(keyOf)).size < rows.length
}

/** Returns the `onDuplicate` of the worker that runs the job, if it has ever started. */
async function readOnDuplicate({ job, executor }: JobAccess): Promise<string> {
  const { rows } = await executor.query<{ mode: string }>(
    'select on_duplicate as mode from hf.job_declaration where name = $1',
    [job.name],
  )
  return rows[0]?.mode ?? job.onDuplicate
}

/** Applies `onDuplicate` within a batch. Unique keys are sorted, so that two batches cannot deadlock. */
function withoutDuplicates(onDuplicate: string, rows: readonly HeldJob[]): readonly HeldJob[] {
  if (rows.every((row) => row.unique_key === undefined)) return rows
  const byKey = new Map<string, HeldJob>()
  for (const row of rows) {
    const key = keyOf(row)
    const first = byKey.get(key)
    if (first === undefined) byKey.set(key, row)
    else if (onDuplicate === 'replace') byKey.set(key, { ...row, id: first.id })
  }
  return [...byKey.values()].toSorted(byTenantAndKey)
}

/** Version 0.4 locks in this order too. */
function byTenantAndKey(one: HeldJob, other: HeldJob): number {
  if (one.tenant !== other.tenant) return one.tenant < other.tenant ? -1 : 1
  return keyOf(one) < keyOf(other) ? -1 : 1
}

/**
 * Yields the rows of each statement. The jobs of a later statement start later, so the parts follow the order of the
 * batch. Rows with unique keys stay sorted by those instead, so that two batches cannot deadlock, unless the job is
 * ordered.
 */
function* splitByBytes(job: Job, rows: readonly HeldJob[]): Generator<readonly HeldJob[]> {
  const ordered =
    job.isOrdered !== true && rows.some((row) => row.unique_key !== undefined)
      ? rows
      : rows.toSorted((one, other) => one.position - other.position)
  let part: HeldJob[] = []
  let partBytes = 0
  for (const row of ordered) {
    const bytes = Buffer.byteLength(row.input ?? '')
    if (partBytes + bytes > STATEMENT_BYTES_MAX) {
      yield part
      part = []
      partBytes = 0
    }
    part.push({ ...row, input: row.input?.toString() })
    partBytes += bytes
  }
  yield part
}

/** Inserts jobs whose inputs are text, and applies `onDuplicate`. Returns the ID of the job for each unique key. */
async function insert(
  { job, executor, defer, principal, trace = currentContext()?.trace }: JobAccess,
  rows: readonly HeldJob[],
  parent: JobParent | undefined,
): Promise<ReadonlyMap<string | undefined, string>> {
  const [first] = rows
  if (first === undefined) return new Map()
  // Only code without a user can name other tenants, so nothing else differs between them.
  const tenant = rows.every((row) => row.tenant === first.tenant) ? first.tenant : null
  const context = JSON.stringify({
    traceparent: trace && formatTraceparent(trace),
    principal: storedPrincipalOf(principal),
    origins: currentOrigins(),
    isOrdered: job.isOrdered,
  })
  const shared = [
    job.name,
    tenant,
    job.version,
    context,
    parent ? JSON.stringify(parent) : null,
    job.retentionMs,
    principal?.id === undefined ? tenant : accountNameOf(principal),
  ]
  if (tenant === null) for (const row of rows) noteStarted(row.tenant, [row])
  else noteStarted(tenant, rows)
  const hasKeys = rows.some((row) => row.unique_key !== undefined)
  const params = [...shared, JSON.stringify(rows), hasKeys ? job.onDuplicate : null]
  const text = job.run === undefined ? ENQUEUE_AS_DECLARED : ENQUEUE
  if (defer !== undefined && !hasKeys && rows.length === 1)
    return defer({ text, params, isPlannedOnce: true }).then(() => new Map())
  const result = await executor.query<{ holders: string }>(text, params).catch(explainOldTables)
  assert(result.rows[0] !== undefined, 'the function returns one row')
  return new Map(Object.entries<string>(JSON.parse(result.rows[0].holders)))
}

/** JSON is passed and returned as text, which no driver converts. */
const ENQUEUE = `
  select hf.enqueue_jobs(
    $1::text, $2::text, $3::int, $4::text::jsonb, $5::text::jsonb, $6::float8, $7::text, $8::text::json, $9::text
  )::text as holders ${sqlTag('independent-write')}
  where ${PRODUCER_CONDITION}`

/**
 * Like `ENQUEUE`, for a declaration without `run`. The retention in $6 and the `onDuplicate` in $9 apply only if no
 * worker has declared the job yet.
 */
const ENQUEUE_AS_DECLARED = `
  select hf.enqueue_jobs(
    $1::text, $2::text, $3::int,
    $4::text::jsonb || jsonb_strip_nulls(jsonb_build_object('assumedRetentionMs', retention, 'isOrdered', is_ordered)),
    $5::text::jsonb,
    retention, $7::text, $8::text::json, case when $9::text is not null then coalesce(on_duplicate, $9::text) end
  )::text as holders ${sqlTag('independent-write')}
  from (
    select coalesce(max(retention_ms), $6::float8) as retention, max(on_duplicate) as on_duplicate,
      bool_or(is_ordered) as is_ordered
    from hf.job_declaration
    where name = $1::text
  ) as declared
  where ${PRODUCER_CONDITION}`

/**
 * Each client reports the SQLSTATE in its own way, but all keep the server's message. It names the missing function,
 * table or column, or the column that the function of version 0.4 leaves null in a batch of several tenants.
 */
function explainOldTables(cause: unknown): never {
  const missing =
    /\.enqueue_jobs\(text, text, integer,|\.job_declaration"|column "tenant" of relation "job"|"is_ordered"/
  if (!missing.test(String(Object(cause).cause ?? cause))) throw cause
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: "the tables of jobs have not been migrated to this process's version of Holdfast",
    fix: 'Run `holdfast migrate`, or deploy a worker of this version, before the processes that only enqueue.',
    cause,
  })
}

/** The channel on which workers learn of new jobs. */
export const JOBS_CHANNEL = 'hf.jobs'
