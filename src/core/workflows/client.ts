/**
 * Starts, informs and cancels runs in a transaction that the caller has opened.
 *
 * Invariants:
 *   run-exists-with-its-commit: A run exists if and only if the transaction that started it commits.
 *   early-events-create-the-row: An event for a run that has not started creates the run's row as `unmatched`. The
 *     event and the start therefore lock the same row, and neither can miss the other.
 *   runs-are-scoped-to-tenant: Every statement names the principal's tenant, so none reaches another's runs.
 *   needed-events-are-never-dropped: An event for a run that may still need it is never dropped. It is kept, or its
 *     transaction fails.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from '../db/connection.ts'
import { IN_CURRENT_BUCKET } from '../db/bucket-fence.ts'
import { inMs } from '../db/sql-times.ts'
import { PRODUCER_CONDITION } from '../db/producer.ts'
import { sqlTag } from '../db/statement-tags.ts'
import { qualifyId, unqualifyId } from '../runtime/tenant-id.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import { currentOrigins } from '../runtime/origins.ts'
import { noteStarted } from '../transaction/erased-responses.ts'
import { fingerprint as fastFingerprint, slowFingerprint } from '../transaction/fingerprint.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { CancelWorkflowResult, StartedWorkflow } from '../model/workflows/workflow-client.ts'
import type { Principal } from '../model/principal.ts'
import type { Schema } from '../model/schema.ts'
import type { StartOptions } from '../model/jobs/job-client.ts'
import type { TenantOption } from '../model/jobs/work-filter.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { holdsSecret } from '../model/serialization/secrets.ts'
import { jsonOf, type SerializedWork } from '../model/serialization/serialize.ts'
import { STORED_UNDEFINED } from '../model/serialization/stored-json.ts'
import { accountNameOf, currentContext } from '../telemetry/context.ts'
import { formatTraceparent } from '../telemetry/trace-context.ts'
import type { WorkflowChange } from '../telemetry/events.ts'
import { checkStart, type JobAccess, type JobParent } from '../jobs/enqueue.ts'
import { RETAIN_CANCELED_SQL } from '../jobs/expiry.ts'
import { IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { deriveKey } from '../jobs/idempotency-key.ts'
import { inheritedTenantError, missingTenantError, omitsTenant } from '../jobs/missing-tenant.ts'
import { isOfOtherUser, OtherUserError } from '../jobs/own-work.ts'
import { findPage } from '../jobs/search.ts'
import { STARTER_SQL } from '../jobs/selection.ts'
import { IS_ERASED_SQL } from '../jobs/snapshots.ts'
import { storedPrincipalOf } from '../jobs/actor.ts'
import { wakeSql } from '../jobs/tables.ts'
import {
  type EventKey,
  findFirstResult,
  insertKeyedEventSql,
  type SendResult,
} from './event-keys.ts'
import { RUNS } from './snapshots.ts'
import { PHASE_SQL, type RunPhase } from './status.ts'
import type { PivotState } from './states.ts'
import type { Checkpoint } from './stored-journal.ts'
import {
  cancelDescendants,
  cancelSql,
  lockDescendants,
  type Query,
  readDescendants,
  STEP_KEYS_SQL,
} from './tree.ts'
import type { StoredEvent } from './value-schemas.ts'
import { encodeInput, workflowValues } from './values.ts'

/** One declared workflow, as one principal uses it in one transaction. */
export interface RunAccess extends Pick<JobAccess, 'executor' | 'place' | 'trace'> {
  readonly workflow: Workflow
  /**
   * An executor that caches the plans of its statements, if the transaction has one. It is only for
   * statements whose best plan does not depend on the data.
   */
  readonly plannedOnce?: Executor
  readonly principal: Partial<Principal> | undefined
  /** Tells the workers, and reports the change of each of these runs. */
  onChange(
    change: WorkflowChange | undefined,
    runIds: readonly string[],
    detail?: string,
  ): Promise<void> | void
}

const { checkIdentifier, checkKey, invalidValue, serializeBounded } = workflowValues

/** The primary key of a run in `hf.job`. */
export type RunKey = readonly [name: string, tenant: string, id: string]

/** Returns the key of the run that a tenant knows by this ID. */
export function keyOf(
  { workflow, principal }: Pick<RunAccess, 'workflow' | 'principal'>,
  id: string,
): RunKey {
  const { name } = workflow.job
  return [name, principal?.tenant ?? '', deriveKey(name, qualifyId(principal?.tenant, id))]
}

const IS_VISIBLE = `status <> 'unmatched' and ${IN_CURRENT_BUCKET} and not ${IS_EXPIRED_SQL}`

/** Matches the run whose `RunKey` is in $1, $2 and $3. */
const HAS_KEY = '(name, tenant, id) = ($1, $2, $3::text::uuid)'

async function hasRunWithoutTenant(
  { workflow, executor }: RunAccess,
  id: string,
): Promise<boolean> {
  const text = `select 1 as found from hf.job as job where ${HAS_KEY} and ${IS_VISIBLE}`
  return (await executor.query(text, keyOf({ workflow, principal: undefined }, id))).rowCount > 0
}

/** A run to start. */
export interface NewRun {
  readonly id: string
  readonly run_id: string
  readonly key: string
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
  return {
    id: keyOf(access, id)[2],
    run_id: qualifyId(principal?.tenant, id),
    key,
    input: text,
    fingerprint,
    idempotencyKey,
  }
}

/** Hashes only what the caller has passed, because defaults can differ between two calls. */
async function fingerprintOf(
  schema: Schema,
  { passedText, parsed }: SerializedWork,
  salt: string,
): Promise<string> {
  const passed = jsonOf({ text: passedText })
  const hash = holdsSecret(schema, passed, parsed) ? slowFingerprint : fastFingerprint
  return Buffer.from(await hash(passed, passed, salt)).toString('base64')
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

/**
 * Deletes runs whose retention has ended, so that their IDs can be used again. $1 is the name of the
 * workflow's job, $2 is the tenant, and $3 is a JSON array with the IDs of the rows.
 */
const DELETE_EXPIRED = `
  delete from hf.job as job
  where name = $1
    and tenant = $2
    and id in (select json_array_elements_text($3::text::json)::uuid)
    and ${IS_EXPIRED_SQL}
  returning hf.delete_run(id)::text`

/** Like `DELETE_EXPIRED`, and selects a row if `NEEDS_TENANT_CHECK` holds. */
const DELETE_EXPIRED_AND_CHECK = `
  with expired as (${DELETE_EXPIRED})
  select 1 as found
  where ${NEEDS_TENANT_CHECK}`

/** Refuses a start without a tenant if only a tenant has a run with its ID, because the work would be done twice. */
async function assertNotOfTenant(access: RunAccess, id: string): Promise<void> {
  const { job, name } = access.workflow
  const { items } = await findPage<{ readonly tenant: string }>(
    access.executor,
    { kind: RUNS, bucketSql: IN_CURRENT_BUCKET, names: [job.name], ids: [id] },
    { columns: () => 'tenant', limit: 1 },
  )
  if (items[0]?.tenant && !(await hasRunWithoutTenant(access, id)))
    throw missingTenantError(
      workflowValues,
      `the run of '${name}' with the ID '${toStoredText(id)}'`,
    )
}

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
      const { idempotencyKey, fingerprint } = row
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

/** Starts a run, unless it exists. One that was erased has no fingerprint, and counts as the same. */
export async function startRun(
  access: RunAccess,
  input: unknown,
  options: StartOptions,
): Promise<StartedWorkflow> {
  assertKnownOptions('workflows.start', options, ['delay', 'priority', 'tenant'])
  const { priority, due } = checkStart(options, workflowValues)
  const start = priority === 0 && due === undefined ? undefined : { priority, due }
  const row = await toRunRow(access, input)
  const id = unqualifyId(row.run_id)
  const mayLackTenant = access.principal === undefined && omitsTenant(access, options)
  const checkTenants = mayLackTenant ? () => assertNotOfTenant(access, id) : undefined
  if ((await insertRuns(access, [row], undefined, start, checkTenants)).taken.length === 0)
    return { id, isNew: true }
  const same = await access.executor.query(
    `select 1
     from hf.job
     where ${HAS_KEY}
       and (context->>'fingerprint' = $4 or ${IS_ERASED_SQL})
       and context->'principal'->>'id' is not distinct from $5`,
    [...keyOf(access, id), row.fingerprint, access.principal?.id ?? null],
  )
  if (same.rowCount === 1) return { id, isNew: false }
  throw new HoldfastError('HF_WORKFLOW_CONFLICT', {
    detail:
      `'${access.workflow.name}' was already started for the ID '${toStoredText(id)}' ` +
      'with a different input or by another user',
  })
}

/** A cancellation leaves a tree with more unfinished runs to the worker, whose transaction may take longer. */
const DESCENDANTS_CANCELED_MAX = 1_000

/** Selects the keys of the steps that have started the children of the run in $1, $2 and $3. */
const SELECT_STEP_KEYS = `
  select step.key
  from hf.job as job, lateral (${STEP_KEYS_SQL}) as step
  where ${HAS_KEY}`

/** Requests the compensation of a run and its descendants. `reason` becomes the message of its failure. */
export async function cancelRun(
  executor: Executor,
  key: RunKey,
  reason: string,
): Promise<CancelWorkflowResult> {
  const query: Query = (text, params) => executor.query(text, params)
  const readTree = async () => {
    const { rows } = await query<{ key: string }>(SELECT_STEP_KEYS, key)
    return readDescendants(
      query,
      rows.map((each) => each.key),
    )
  }
  // Descendants are locked before the run (children-are-locked-first in `tree.ts`), which can start more of them until
  // it is locked too.
  const known = await readTree()
  const isLeftToWorker = known.unfinished > DESCENDANTS_CANCELED_MAX
  if (known.pivot === undefined && !isLeftToWorker) await lockDescendants(query, known)
  const {
    rows: [run],
  } = await query<{ status: RunPhase; pivot: PivotState | null; holdsChildren: string | null }>(
    `select ${PHASE_SQL} as status, checkpoint->>'pivot' as pivot,
       checkpoint->>'holdsChildren' as "holdsChildren"
     from hf.job as job
     where ${HAS_KEY}
       and ${IS_VISIBLE}
     for no key update`,
    key,
  )
  if (run === undefined) return 'not-found'
  if (run.status === 'completed' || run.status === 'abandoned') return 'too-late'
  // A run that has already failed records the cancellation too, so that a bulk repair does not bring it back.
  await query(
    `update hf.job as job set ${cancelSql('$4')}, ${RETAIN_CANCELED_SQL} where ${HAS_KEY}`,
    [...key, toStoredText(reason)],
  )
  if (run.status !== 'running') return 'canceled'
  if (run.pivot === 'passed' || known.pivot === 'passed') return 'too-late'
  if (run.pivot === 'sent' || known.pivot === 'sent' || isLeftToWorker) return 'pending'
  const holdsChildren = run.holdsChildren !== 'false'
  const { pivot } = await cancelDescendants(query, await readTree(), { holdsChildren })
  if (pivot === undefined) return 'canceled'
  return pivot === 'sent' ? 'pending' : 'too-late'
}

/** Validates an event, and keeps it for a run. */
export async function send(
  access: RunAccess,
  id: string,
  type: string,
  payload: unknown,
  options: TenantOption & { readonly idempotencyKey?: string | undefined },
): Promise<SendResult> {
  assertKnownOptions('workflows.send', options, ['idempotencyKey', 'tenant'])
  const { events, name } = access.workflow
  const schema = Object.hasOwn(events, type) ? events[type] : undefined
  if (schema === undefined || !('~standard' in schema))
    throw invalidValue(
      `'${type}' is not a schema in the \`events\` of '${name}'. Emit a declared event instead of sending it`,
    )
  const serialized = await serializeBounded(schema, payload, `the event '${type}'`)
  const event = { type, payload: serialized.text ?? STORED_UNDEFINED, version: 1 }
  checkIdentifier(id, `the ID of '${name}'`)
  const inheritsTenant = access.principal?.tenant !== undefined && omitsTenant(access, options)
  const target = { id, isWithoutTenant: options.tenant === null, inheritsTenant }
  if (options.idempotencyKey === undefined) return storeEvent(access, target, event)
  const key = checkKey(options.idempotencyKey, '`idempotencyKey`')
  const fingerprint = await fingerprintOf(schema, serialized, `${id}\0${key}\0${type}\0`)
  return storeEvent(access, target, event, { key, fingerprint })
}

const SENDERS_MAX = 100

/** The context with the origins in $6 among its `senders`, by which `erase` finds a run that has their data. */
const WITH_SENDERS = `job.context || jsonb_build_object('senders', array_to_string(array(
  select sender
  from string_to_table(concat_ws(' ', $6::text, job.context->>'senders'), ' ') with ordinality as each(sender, place)
  group by sender
  order by min(place)
  limit ${SENDERS_MAX}
), ' '))`

/**
 * Locks and wakes the run that an event is for, or creates its row as `unmatched` (early-events-create-the-row). The
 * new value of `wakes` becomes the number of the event.
 *
 * - $1, $2, $3: the `RunKey`.
 * - $4: the ID of the run with its tenant.
 * - $5: how long an `unmatched` row is kept after its latest event, in milliseconds.
 * - $6: the origins of the event, or null.
 */
const LOCK_FOR_EVENT = `
  insert into hf.job as job (name, tenant, id, run_id, account, status, wakes, expires_at, context)
  select $1::text, $2::text, $3::text::uuid, $4::text, $2::text, 'unmatched', 1, ${inMs('$5')},
    jsonb_strip_nulls(jsonb_build_object('senders', $6::text))
  where ${PRODUCER_CONDITION}
  on conflict (name, tenant, id) do update
  set ${wakeSql()},
    context = case
      when $6::text is null or job.context->'isErased' is not null then job.context
      else ${WITH_SENDERS}
    end,
    expires_at = case
      when job.status = 'unmatched' and job.expires_at > now() then excluded.expires_at
      else job.expires_at
    end
  returning json_build_object(
    'status', ${PHASE_SQL}, 'number', wakes, 'isHere', ${IN_CURRENT_BUCKET}, 'isExpired', ${IS_EXPIRED_SQL},
    'isErased', ${IS_ERASED_SQL}, 'startedBy', ${STARTER_SQL}
  )::text as run`

const EVENTS_MAX = { count: 1_000, bytes: 4 * 1024 * 1024 }

/** Selects a new event, unless the run's events have reached `EVENTS_MAX`. $1 to $5 are the inserted columns. */
const NEW_EVENT = `
  select $1::text::uuid, $2::int as number, $3::text as type, $4::int as version, $5::text as payload
  from hf.workflow_event
  where run = $1::text::uuid
  having count(*) < ${EVENTS_MAX.count}
    and coalesce(sum(octet_length(payload)), 0) < ${EVENTS_MAX.bytes}`

const INSERT_EVENT = `
  insert into hf.workflow_event (run, number, type, version, payload) ${NEW_EVENT}
  returning number`

const INSERT_KEYED_EVENT = insertKeyedEventSql(NEW_EVENT)

/** True if the workflow whose job is named $1 has runs of tenants, or early events for such runs. */
const HAS_TENANTS = `exists (select from hf.job where name = $1 and tenant > '')`

/** Selects a row if the run with the `RunKey` in $1 to $3 has started, or if all runs of its workflow have a tenant. */
const SELECT_IF_OF_TENANT = `
  select
  where exists (select from hf.job where ${HAS_KEY} and status <> 'unmatched')
    or (${HAS_TENANTS} and not exists (select from hf.job where name = $1 and tenant = '' and status <> 'unmatched'))`

/**
 * Returns true if an event that was emitted for the tenant of `access` is for that tenant's run. Events inherit their
 * tenant, so one can also be for a workflow that has no tenants.
 */
export async function isForRunOfTenant(access: RunAccess, id: string): Promise<boolean> {
  return (await access.executor.query(SELECT_IF_OF_TENANT, keyOf(access, id))).rowCount > 0
}

/** The run that an event is for. */
interface EventTarget {
  readonly id: string
  /** True if the sender has said that the run has no tenant. */
  readonly isWithoutTenant: boolean
  /** True if the sender has named no tenant, and has that of the current job, run or event. */
  readonly inheritsTenant?: boolean
}

const MISSING_TENANT_FIX =
  "Pass the run's `tenant` to `send`, or return it from the `tenant` of `on`. For a run without a tenant, use `null`."

/**
 * Refuses an event that has found no run, if it may have needed another tenant. It would otherwise wait for a run that
 * never starts, while the run that it is meant for times out.
 */
async function assertTenantIsMeant(
  access: RunAccess,
  { id, isWithoutTenant, inheritsTenant = false }: EventTarget,
  type: string,
): Promise<void> {
  const { workflow, executor } = access
  const [name, tenant] = keyOf(access, id)
  const mayLackTenant = tenant === '' && !isWithoutTenant
  if (mayLackTenant && (await executor.query(`select where ${HAS_TENANTS}`, [name])).rowCount > 0)
    throw invalidValue(
      `the event '${type}' has no tenant, but '${workflow.name}' has runs of tenants. ` +
        'Pass `tenant` to `on` or to `send`',
      { fix: MISSING_TENANT_FIX },
    )
  if (inheritsTenant && (await hasRunWithoutTenant(access, id)))
    throw inheritedTenantError(
      workflowValues,
      `the run of '${workflow.name}' that '${type}' is for`,
    )
}

/**
 * Keeps an event for a run, and wakes the run.
 *
 * @throws HF_WORKFLOW_EVENTS_FULL (needed-events-are-never-dropped), HF_WORKFLOW_CONFLICT, HF_WORKFLOW_INVALID
 */
export async function storeEvent(
  access: RunAccess,
  target: EventTarget,
  event: StoredEvent,
  eventKey?: EventKey,
): Promise<SendResult> {
  const { workflow, executor, principal } = access
  const { id } = target
  const { type, version, payload } = event
  const [key, runId] = [keyOf(access, id), qualifyId(principal?.tenant, id)]
  const lock = async (): Promise<{
    status: string
    number: number
    isHere: boolean
    isExpired: boolean
    isErased: boolean
    startedBy: string | null
  }> => {
    const { rows } = await executor.query<{ run: string }>(LOCK_FOR_EVENT, [
      ...key,
      runId,
      workflow.job.retentionMs,
      currentOrigins() ?? null,
    ])
    assert(rows[0] !== undefined, 'an upsert without a condition returns its row')
    return JSON.parse(rows[0].run)
  }
  noteStarted(key[1], [{ id: key[2] }])
  let run = await lock()
  if (run.isExpired) {
    await executor.query(DELETE_EXPIRED, [key[0], key[1], JSON.stringify([key[2]])])
    run = await lock()
  }
  if (isOfOtherUser(run.startedBy)) throw new OtherUserError()
  if (!run.isHere)
    throw invalidValue(
      `the shard key of the event '${type}' differs from that of the run of '${workflow.name}' that it is for`,
    )
  // No repair can continue an erased run, and a repeated webhook would bring its data back.
  if (run.isErased) return 'too-late'
  if (run.status === 'unmatched') await assertTenantIsMeant(access, target, type)
  const mayBeNeeded = run.status === 'running' || run.status === 'unmatched'
  const result = run.status === 'running' ? 'sent' : mayBeNeeded ? 'not-started' : 'too-late'
  const subject = `'${workflow.name}' with the ID '${toStoredText(id)}'`
  const columns = [key[2], run.number, type, version, payload]
  const { rowCount } = await (eventKey === undefined
    ? executor.query(INSERT_EVENT, columns)
    : executor.query(INSERT_KEYED_EVENT, [...columns, eventKey.key, eventKey.fingerprint, result]))
  if (rowCount === 0 && eventKey !== undefined) {
    const first = await findFirstResult(executor, { rowId: key[2], subject }, eventKey)
    if (first !== undefined) return first
  }
  if (rowCount === 0 && mayBeNeeded)
    throw new HoldfastError('HF_WORKFLOW_EVENTS_FULL', {
      detail: `${subject} already holds ${EVENTS_MAX.count} events or 4 MiB that no wait has taken`,
    })
  if (result === 'sent') {
    await access.onChange('event-received', [runId], type)
    return result
  }
  const detail = `'${type}' arrived, but the run ${mayBeNeeded ? 'has not started' : `is ${run.status}`}`
  await access.onChange(rowCount === 0 ? 'event-dropped' : 'event-unmatched', [runId], detail)
  return result
}
