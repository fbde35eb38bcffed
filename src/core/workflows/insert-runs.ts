/**
 * Inserts runs in a transaction that the caller has opened.
 *
 * Invariant:
 *   run-exists-with-its-commit: A run exists if and only if the transaction that started it commits.
 */
import { PRODUCER_CONDITION } from '../db/producer.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { qualifyId } from '../runtime/tenant-id.ts'
import { currentOrigins } from '../runtime/origins.ts'
import { noteStarted } from '../transaction/erased-responses.ts'
import { accountNameOf, currentContext } from '../telemetry/context.ts'
import { formatTraceparent } from '../telemetry/trace-context.ts'
import { checkStart, type JobParent } from '../jobs/enqueue.ts'
import { storedPrincipalOf } from '../jobs/actor.ts'
import type { Checkpoint } from './stored-journal.ts'
import { encodeInput, workflowValues } from './values.ts'
import { DELETE_EXPIRED, fingerprintOf, placeOfRun, type RunAccess } from './run-access.ts'
import { encrypt } from '../encryption/values.ts'

const { checkIdentifier, checkKey } = workflowValues

/** A run to start. */
export interface NewRun {
  readonly id: string
  readonly run_id: string
  readonly key: string
  /** The text to store, which may be encrypted. */
  readonly input: string | undefined
  readonly fingerprint: string | undefined
  readonly idempotencyKey: string | undefined
}

/** Validates the input of a run. A child has an `idempotencyKey`. @throws HF_WORKFLOW_INVALID (effect none) */
export async function toRunRow(
  access: RunAccess,
  input: unknown,
  idempotencyKey?: string,
): Promise<NewRun> {
  const { workflow, principal, place } = access
  const { job, name } = workflow
  const serialized = await encodeInput(job, input)
  const { text, parsed } = serialized
  // Both functions were declared for this workflow's input.
  const id = checkIdentifier(workflow.id(parsed as never), `the ID of '${name}'`)
  const key = job.key ? checkKey(job.key(parsed as never), `the key of '${name}'`) : ''
  place?.(parsed, key)
  const fingerprint =
    idempotencyKey === undefined
      ? await fingerprintOf(job.input, serialized, `${workflow.storedName}\0${id}\0`)
      : undefined
  const row = placeOfRun(access, id)
  return {
    id: row.id,
    run_id: qualifyId(principal?.tenant, id),
    key,
    input: encrypt(row, 'input', text),
    fingerprint,
    idempotencyKey,
  }
}

const STARTED_COLUMNS =
  'version, context, parent, retention_ms, account, checkpoint, key, input, status, wake_at, enqueued_at'

/**
 * Returns the insert of the runs that `given` selects, without its action on a conflict. Each `wake_at` gets
 * one microsecond for each earlier run, so that a batch starts in order. JSON is passed as text, which no
 * driver converts.
 *
 * - $1, $2, $3: the name of the workflow's job, the tenant and the version of the input.
 * - $4: the `JobParent` as JSON, or null.
 * - $5: the retention in milliseconds.
 * - $6: the account.
 * - $7: the first `Checkpoint` as JSON.
 */
const insertSql = (given: string): string => `
  insert into hf.job as job (name, tenant, id, run_id, ${STARTED_COLUMNS})
  select $1::text, $2::text, id, run_id, $3::int, context::jsonb, $4::text::jsonb, $5::float8, $6::text, $7::text::json,
    key, input::json, 'ready', clock_timestamp() + position * interval '1 microsecond', clock_timestamp()
  from (${given}) as given(id, run_id, key, input, context, position)
  where ${PRODUCER_CONDITION}
  on conflict (name, tenant, id)`

/**
 * Selects a single run. $8 to $12 are the ID of its row, its own ID, its key, its input and its context. They
 * are separate parameters, because setting up a scan of JSON would cost as much as inserting the run.
 */
const ONE_RUN = 'select $8::text::uuid, $9::text, $10::text, $11::text, $12::text, 0'

/** Selects several runs. $8 is a JSON array that has an array of the values of `ONE_RUN` for each. */
const MANY_RUNS = `
  select (run->>0)::uuid, run->>1, run->>2, run->>3, run->>4, ordinality - 1
  from json_array_elements($8::text::json) with ordinality as runs(run)`

const INSERT_ONE = `${insertSql(ONE_RUN)} do nothing returning id::text`
const INSERT_MANY = `${insertSql(MANY_RUNS)} do nothing returning id::text`

/**
 * True if a start without a tenant must look for its ID among the tenants of the workflow whose job is named $1. `max`
 * reads the end of the primary key, where `exists` could get a plan that scans the table. At SERIALIZABLE, that read
 * would make concurrent starts abort each other.
 */
const NEEDS_TENANT_CHECK = `case
  when current_setting('transaction_isolation') = 'serializable' then false
  else coalesce((select max(tenant) from hf.job where name = $1::text) > '', false)
end`

const unlessCheckIsNeeded = (insert: string): string =>
  insert.replace(PRODUCER_CONDITION, (found) => `not ${NEEDS_TENANT_CHECK} and ${found}`)

/**
 * Like `insertSql` for `MANY_RUNS`, with the options of a start. A delayed run has its start in its checkpoint,
 * because an event wakes it earlier.
 *
 * - $9: the priority. The context keeps it, because saves raise the column while the run is in progress.
 * - $10, $11: the delay in milliseconds, or else the time at which it ends. Both are null without a delay.
 */
const INSERT_WITH_OPTIONS = `
  with start as materialized (
    select moment,
      greatest(moment, to_timestamp($11::float8 / 1000), moment + $10::float8 * interval '1 millisecond') as due
    from clock_timestamp() as moment
  )
  insert into hf.job as job (name, tenant, id, run_id, ${STARTED_COLUMNS}, priority)
  select ${sqlTag('independent-write')}
    $1::text, $2::text, id, run_id, $3::int,
    context::jsonb || jsonb_strip_nulls(jsonb_build_object('priority', nullif($9::int, 0))),
    $4::text::jsonb, $5::float8, $6::text,
    ($7::text::jsonb || jsonb_build_object('startedAtMs', floor(extract(epoch from due) * 1000)))::json,
    key, input::json, case when due > moment then 'scheduled' else 'ready' end, due, moment, $9::int
  from start, (${MANY_RUNS}) as given(id, run_id, key, input, context, position)
  where ${PRODUCER_CONDITION}
  on conflict (name, tenant, id)`

/** The context of an `unmatched` row has only the `senders` of its events. */
const REPLACEMENTS = STARTED_COLUMNS.replaceAll(/\w+/g, (column) =>
  column === 'context' ? 'job.context || excluded.context' : `excluded.${column}`,
)

/**
 * The action on a conflict that also starts the runs for which early events have created an `unmatched` row
 * (early-events-create-the-row).
 */
const REPLACE_UNMATCHED = `do update
  set (${STARTED_COLUMNS}) = (${REPLACEMENTS}),
    priority = excluded.priority,
    bucket = excluded.bucket,
    expires_at = null
  where job.status = 'unmatched'
    and job.expires_at > now()
  returning id::text, wakes > 0 as "hasEvents"`

/**
 * Puts the early events of the run $1 into the current bucket. They may have arrived before the service was
 * sharded, and must move with their run.
 */
const ADOPT_EVENTS = `
  with keys as (
    -- Their idempotency keys move too.
    update hf.workflow_event_key
    set bucket = default
    where run = $1::text::uuid
  )
  update hf.workflow_event
  set bucket = default
  where run = $1::text::uuid`

/** Like `DELETE_EXPIRED`, and selects a row if `NEEDS_TENANT_CHECK` holds. */
const DELETE_EXPIRED_AND_CHECK = `
  with expired as (${DELETE_EXPIRED})
  select 1 as found
  where ${NEEDS_TENANT_CHECK}`

/**
 * Starts runs, and returns those whose IDs are in use. With `checkTenants`, a workflow that has runs of tenants gets no
 * new run until that function has passed.
 */
export async function insertRuns(
  access: RunAccess,
  rows: readonly NewRun[],
  parent?: JobParent,
  start?: ReturnType<typeof checkStart>,
  checkTenants?: () => Promise<void>,
): Promise<{ readonly taken: readonly NewRun[] }> {
  const { workflow, principal, executor, plannedOnce = executor } = access
  const { name, version, retentionMs } = workflow.job
  const tenant = principal?.tenant ?? ''
  const trace = access.trace ?? currentContext()?.trace
  const traceparent = trace && formatTraceparent(trace)
  const isRemote = workflow.run === undefined
  // A run keeps the longest time limit that it has met, so the worker's replaces 0.
  const checkpoint: Checkpoint = { cycle: 0, timeoutMs: isRemote ? 0 : workflow.timeoutMs }
  const common = {
    traceparent,
    principal: storedPrincipalOf(principal),
    origins: currentOrigins(),
    assumedRetentionMs: isRemote ? retentionMs : undefined,
  }
  const shared = [
    name,
    tenant,
    version,
    parent ? JSON.stringify(parent) : null,
    retentionMs,
    accountNameOf(principal) ?? '',
    JSON.stringify(checkpoint),
  ]
  noteStarted(tenant, rows)
  const pending = new Map(rows.toReversed().map((row) => [row.id, row]))
  const started = new Set<NewRun>()
  const insert = async (text: string, isOne = false): Promise<void> => {
    const given = [...pending.values()].toReversed().map((row) => {
      const { id, idempotencyKey } = row
      const place = { keyring: access.keyring, name, tenant, id }
      const fingerprint = encrypt(place, 'fingerprint', row.fingerprint)
      const context = JSON.stringify({ ...common, idempotencyKey, fingerprint })
      return [row.id, row.run_id, row.key, row.input ?? null, context]
    })
    const params = [...shared, ...(isOne ? given.flat() : [JSON.stringify(given)])]
    if (start !== undefined)
      params.push(start.priority, start.due?.inMs ?? null, start.due?.atMs ?? null)
    const inserted = await plannedOnce.query<{ id: string; hasEvents?: boolean }>(text, params)
    for (const { id, hasEvents } of inserted.rows) {
      if (hasEvents === true && access.place !== undefined) await executor.query(ADOPT_EVENTS, [id])
      const row = pending.get(id)
      if (row !== undefined) started.add(row)
      pending.delete(id)
    }
  }
  const plain = pending.size === 1 ? INSERT_ONE : INSERT_MANY
  const first = start ? `${INSERT_WITH_OPTIONS} do nothing returning id::text` : plain
  await insert(checkTenants ? unlessCheckIsNeeded(first) : first, first === INSERT_ONE)
  if (pending.size > 0) {
    const params = [name, tenant, JSON.stringify([...pending.keys()])]
    if (checkTenants === undefined) await executor.query(DELETE_EXPIRED, params)
    else if ((await executor.query(DELETE_EXPIRED_AND_CHECK, params)).rowCount > 0)
      await checkTenants()
    await insert(`${start ? INSERT_WITH_OPTIONS : insertSql(MANY_RUNS)} ${REPLACE_UNMATCHED}`)
  }
  if (started.size > 0)
    await access.onChange(
      'started',
      [...started].map((row) => row.run_id),
    )
  return { taken: rows.filter((row) => !started.has(row)) }
}
