/**
 * Keeps an event for a run, in a transaction that the caller has opened.
 *
 * Invariants:
 *   early-events-create-the-row: An event for a run that has not started creates the run's row as `unmatched`. The
 *     event and the start therefore lock the same row, and neither can miss the other.
 *   needed-events-are-never-dropped: An event for a run that may still need it is never dropped. It is kept, or its
 *     transaction fails.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { IN_CURRENT_BUCKET } from '../db/bucket-fence.ts'
import { inMs } from '../db/sql-times.ts'
import { PRODUCER_CONDITION } from '../db/producer.ts'
import { qualifyId } from '../runtime/tenant-id.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import { currentOrigins } from '../runtime/origins.ts'
import { noteStarted } from '../transaction/erased-responses.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { TenantOption } from '../model/jobs/work-filter.ts'
import { STORED_UNDEFINED } from '../model/serialization/stored-json.ts'
import { IS_EXPIRED_SQL } from '../jobs/failures.ts'
import { IS_ERASED_SQL, STARTER_SQL } from '../jobs/columns.ts'
import { inheritedTenantError, isOfOtherUser, omitsTenant, OtherUserError } from '../jobs/actor.ts'
import { wakeSql } from '../jobs/tables.ts'
import {
  type EventKey,
  findFirstResult,
  insertKeyedEventSql,
  type SendResult,
} from './event-keys.ts'
import { PHASE_SQL } from './status.ts'
import { workflowValues } from './values.ts'
import {
  DELETE_EXPIRED,
  fingerprintOf,
  HAS_KEY,
  hasRunWithoutTenant,
  keyOf,
  placeOfRun,
  type RunAccess,
} from './run-access.ts'
import { encrypt, eventPart } from '../encryption/values.ts'

const { checkIdentifier, checkKey, invalidValue, serializeBounded } = workflowValues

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
  const place = placeOfRun(access, id)
  const stored = encrypt(place, eventPart({ type, number: run.number }), payload)
  const columns = [key[2], run.number, type, version, stored]
  const { rowCount } = await (eventKey === undefined
    ? executor.query(INSERT_EVENT, columns)
    : executor.query(INSERT_KEYED_EVENT, [
        ...columns,
        eventKey.key,
        encrypt(place, `event key ${eventKey.key}`, eventKey.fingerprint),
        result,
      ]))
  if (rowCount === 0 && eventKey !== undefined) {
    const first = await findFirstResult(executor, { place, subject }, eventKey)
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

/** An event as it is stored. */
export interface StoredEvent {
  readonly type: string
  /** JSON text. */
  readonly payload: string
  readonly version: number
}
