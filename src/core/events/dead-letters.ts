/**
 * Lists, redrives and skips dead letters, which are waiting events whose retries have ended. A failing event can be redriven
 * or skipped before that.
 *
 * A dead letter keeps its position and blocks later messages with the same key,
 * because those could otherwise act on a state that never existed. If skipping is safe, the
 * subscriber can declare `onDeadLetter: 'skip'`, or an operator can skip the message and give a
 * reason.
 *
 * Invariants:
 *   redrive-keeps-key-order: A redriven event is delivered before the later ones with its key. One that had given up
 *     its place goes behind those that are waiting.
 *   expired-redrive-needs-no-effect: A message that has outlived the consumer's inbox retention can still be delivered
 *     if it is known to have had no effect. Either its last error proves that, or the operator confirms it
 *     (`RenewalOptions`).
 *   decisions-are-recorded-atomically: The statement that applies a decision also records it, with the operator and the
 *     ID of the message. It has no payload and no ordering key (decisions-hold-only-ids).
 *   decisions-apply-in-ordered-batches: A decision about many messages is applied in ordered batches. If a batch fails,
 *     the earlier ones stay applied, and repeating the decision applies the rest.
 */
import { type AuditedChange, auditStatement } from '../db/audit.ts'
import type { Database } from '../db/database.ts'
import { isOwnedSql } from '../db/bucket-fence.ts'
import { OPTIMIZATION_FENCE } from '../db/planner-hints.ts'
import { queryAllByIndex } from '../db/planner-settings.ts'
import type { Statement } from '../db/connection.ts'
import {
  hasKeySql,
  lockEdgesSql,
  readyFirstEvents,
  skipIdSql,
  withLockedRows,
} from './outbox/waiting.ts'
import type { AttemptRecord } from '../queue/history.ts'
import { RETRY_SQL } from '../queue/transitions.ts'
import { selectStoredNames } from '../queue/orphans.ts'
import { PATTERN_SQL } from '../queue/error-pattern.ts'

/** Selects dead letters. An empty filter matches all of them. */
export interface DeadLetterFilter {
  /** The edge name, such as `orders>inventory`. */
  readonly edge?: string | undefined
  readonly key?: string
  readonly id?: string | undefined
  /** The event type, such as `orders.placed`. */
  readonly event?: string | undefined
  /** The `cause` of a `FailureCause`. */
  readonly cause?: string | undefined
  /** The code of the last error or of its cause, such as `HF_HANDLER_FAILED`. */
  readonly code?: string | undefined
  /** See `DeadLetter.account`. */
  readonly account?: string | undefined
}

/** An event whose retries have ended. */
export interface DeadLetter {
  readonly edge: string
  /** The event type, such as `orders.placed`. */
  readonly event: string
  readonly key: string
  readonly id: string
  /** The tenant for which it was emitted, or else the user, or else an empty string. */
  readonly account: string
  readonly attempts: number
  /** The code and detail of the last error. It contains no secrets. */
  readonly lastError: string
  /**
   * The milliseconds since the message was emitted, became due or was redriven, whichever was last,
   * by the database clock.
   */
  readonly ageMs: number
}

/** The maximum number of dead letters in one listing. */
const LISTED_MAX = 1_000

/** The pattern of an error, as an operator reads it. */
const CAUSE = `replace(${PATTERN_SQL}, '#', '…')`

const MATCHES_FILTER = `error is not null and ${isOwnedSql()} and ($1::text is null or name = $1) and ($2::text is null or ordering_key = $2)
  and ($3::text is null or event_id = $3) and ($4::text is null or strpos(' ' || error, ' ' || $4 || ':') > 0)
  and ($5::text is null or headers ->> 'event' = $5) and ($6::text is null or ${CAUSE} = $6)
  and ($7::text is null or headers ->> 'account' = $7)`

/** The code of the last error, which is empty if there is none. */
const CODE = `coalesce(error_code, '')`

/** True for a waiting event that is a dead letter. */
export const HAS_ENDED = `status in ('parked', 'failed')`
const IS_DEAD = `${HAS_ENDED} and ${MATCHES_FILTER}`

const IS_HELD = `${CODE} = 'HF_OVERRIDE_ACTIVE'`

/** True for an event that is being retried. One that only waits, as after a lost response, counts after a minute. */
export const IS_RETRYING: string = `(not ${HAS_ENDED}
  and error is not null
  and (failures > 0 or enqueued_at < clock_timestamp() - interval '1 minute' and not ${IS_HELD}))`

// An operator who has just set an override looks for its effect, so those events are listed too.
const IS_FAILING = `${MATCHES_FILTER} and (${IS_RETRYING} or not ${HAS_ENDED} and ${IS_HELD})`

/** Removes the advice to read the log from an error, for a page that shows the stack and the trace itself. */
export function withoutLogHint(error: string): string {
  return error.replace(/[:;] see the (?:server )?log\b.*/s, '')
}

const LETTER_COLUMNS = `name as edge, headers ->> 'event' as event, ordering_key as key, event_id as id,
  coalesce(headers ->> 'account', '') as account, failures as attempts, error as "lastError",
  (extract(epoch from clock_timestamp() - enqueued_at) * 1000)::float8 as "ageMs"`

/** Returns up to 1,000 dead letters of a service, oldest first. */
export async function listDeadLetters(
  database: Database,
  filter: DeadLetterFilter = {},
): Promise<readonly DeadLetter[]> {
  const { rows } = await database.query<DeadLetter>(
    `select ${LETTER_COLUMNS} from hf.waiting_event where ${IS_DEAD} order by seq limit ${LISTED_MAX}`,
    filterParams(filter),
  )
  return rows
}

/** The result of `countDeadLetters`. */
export interface DeadLetterCount {
  /** From 1,000 on, it is a lower bound. */
  readonly count: number
  /** True if so many events wait that listing them by cause is expensive. */
  readonly hasLargeBacklog: boolean
}

const LARGE_BACKLOG = 5_000

const COUNT = `
  select
    (select count(*)::int
     from (${selectStoredNames('waiting_event')}) as edge,
       unnest(array['parked', 'failed']) as ended(status),
       lateral (
         select
         from hf.waiting_event
         where name = edge.name
           and status = ended.status
           and ${HAS_ENDED}
           and ${isOwnedSql()}
         order by wake_at
         limit ${LISTED_MAX}) as letter) as count,
    exists (select from hf.waiting_event offset ${LARGE_BACKLOG}) as "hasLargeBacklog"`

/** Counts the dead letters of a service. It reads a bounded number of rows. */
export async function countDeadLetters(database: Database): Promise<DeadLetterCount> {
  const { rows } = await database.query<DeadLetterCount>(COUNT)
  return rows[0] ?? { count: 0, hasLargeBacklog: false }
}

/**
 * A group of events of one type that failed with the same error, ignoring numbers and IDs in its
 * text.
 */
export interface FailureCause {
  readonly edge: string
  readonly event: string
  /** The error text, with `…` in place of each ID, trace ID and number other than an HTTP status. */
  readonly cause: string
  readonly count: number
  /** The number of distinct ordering keys, or 0 if the events have none. */
  readonly keys: number
  /** The number of distinct tenants, or users without one. */
  readonly accounts: number
  /** The one with the most events, or an empty string if there is none. */
  readonly account: string
  /** The age of the oldest event, in milliseconds. */
  readonly oldestMs: number
  readonly oldestId: string
}

/** The maximum number of causes in one listing. */
const CAUSES_MAX = 100

/** Returns up to 100 causes of a service's dead letters, most frequent first. */
export async function listDeadLetterCauses(
  database: Database,
  filter: DeadLetterFilter = {},
): Promise<readonly FailureCause[]> {
  return groupByCause(database, IS_DEAD, filter)
}

/** Like `listDeadLetterCauses`, but for events that are still being retried, or that an override holds. */
export async function listRetryCauses(
  database: Database,
  filter: DeadLetterFilter = {},
): Promise<readonly FailureCause[]> {
  return groupByCause(database, IS_FAILING, filter)
}

async function groupByCause(
  database: Database,
  condition: string,
  filter: DeadLetterFilter,
): Promise<readonly FailureCause[]> {
  const { rows } = await database.query<FailureCause>(
    `select name as edge, headers ->> 'event' as event, ${CAUSE} as cause,
       count(*)::int as count, count(distinct nullif(ordering_key, ''))::int as keys,
       count(distinct headers ->> 'account')::int as accounts,
       coalesce(mode() within group (order by headers ->> 'account'), '') as account,
       (extract(epoch from clock_timestamp() - min(enqueued_at)) * 1000)::float8 as "oldestMs",
       (array_agg(event_id order by seq))[1] as "oldestId"
     from hf.waiting_event where ${condition}
     group by 1, 2, 3 order by count desc, min(seq) limit ${CAUSES_MAX}`,
    filterParams(filter),
  )
  return rows
}

/** A dead letter or a failing event, with its payload and metadata. */
export interface DeadLetterDetails extends DeadLetter {
  /** False if it is still being retried. */
  readonly isDead: boolean
  readonly payload: unknown
  /** The version of the payload as it is stored, which says whether it is encrypted. */
  readonly version?: number
  readonly emittedAt: string
  readonly traceparent: string
  /** The number of later messages with the same key that are waiting behind it. */
  readonly blockedCount: number
  /** Its first and its latest unsuccessful attempts. */
  readonly history: readonly AttemptRecord[]
}

/** Returns the dead letters and failing events with this ID, one for each subscriber whose copy failed. */
export async function getDeadLetterDetails(
  database: Database,
  id: string,
  edge?: string,
): Promise<readonly DeadLetterDetails[]> {
  return selectDetails(database, { id, edge }, LISTED_MAX)
}

/** Returns the number of events that a redrive would affect, and the oldest 50 of them. */
export async function previewDeadLetters(
  database: Database,
  filter: DeadLetterFilter,
): Promise<{ readonly count: number; readonly letters: readonly DeadLetterDetails[] }> {
  const { rows } = await database.query<{ count: number }>(
    `select count(*)::int as count from hf.waiting_event where ${MATCHES_FILTER}`,
    filterParams(filter),
  )
  return { count: rows[0]?.count ?? 0, letters: await selectDetails(database, filter, 50) }
}

async function selectDetails(
  database: Database,
  filter: DeadLetterFilter,
  limit: number,
): Promise<readonly DeadLetterDetails[]> {
  const { rows } = await database.query<DeadLetterDetails>(
    `select ${LETTER_COLUMNS}, ${HAS_ENDED} as "isDead", payload, coalesce(headers -> 'version', '1') as version,
       headers ->> 'time' as "emittedAt", headers ->> 'traceparent' as traceparent,
       coalesce(attempt_history, '[]') as history,
       (select count(*)::int from hf.waiting_event where ${hasKeySql('dead.name', 'dead.ordering_key')}
          and seq > dead.seq and dead.status <> 'failed') as "blockedCount"
     from (select * from hf.waiting_event where ${MATCHES_FILTER} order by seq limit ${limit}) as dead order by seq`,
    filterParams(filter),
  )
  return rows
}

/** The operator who made a decision about a dead letter, and the reason. */
export interface Decision {
  readonly by: string
  readonly reason: string
  /** See `Operator.entryId`. */
  readonly entryId?: string | undefined
}

/** The record of a decision that was applied to one message. */
export interface DecisionRecord extends Omit<Decision, 'entryId'> {
  readonly action: 'redrive' | 'skip'
  readonly edge: string
  readonly event: string
  readonly id: string
  /** The time of the decision by the database clock, in ISO 8601. */
  readonly decidedAt: string
}

/** The maximum number of decisions in one listing. */
const DECISIONS_MAX = 1_000

/** Returns up to 1,000 decisions about a service's dead letters, newest first. */
export async function listDecisions(database: Database): Promise<readonly DecisionRecord[]> {
  const { rows } = await database.query<DecisionRecord>(
    `select record_json ->> 'edge' as edge, record_json ->> 'id' as id, to_json(created_at) #>> '{}' as "decidedAt",
       record_json ->> 'action' as action, record_json ->> 'by' as by, record_json ->> 'reason' as reason,
       record_json ->> 'event' as event
     from (select created_at, response::jsonb as record_json from hf.inbox
       where state = 'dead' order by created_at desc limit ${DECISIONS_MAX}) as decided`,
  )
  return rows
}

/**
 * Retries dead letters and failing events now, with all of their attempts, and returns how many there were.
 * `forceExpired` states that none has had an effect, so that they are delivered however old they are
 * (expired-redrive-needs-no-effect).
 */
export async function redrive(
  database: Database,
  filter: DeadLetterFilter = {},
  decision: Decision = { by: 'unknown', reason: '' },
  { forceExpired = false }: { readonly forceExpired?: boolean } = {},
): Promise<number> {
  return applyDecision(database, filter, { action: 'redrive', ...decision }, forceExpired)
}

/** Permanently removes dead letters and failing events, which unblocks their keys, and returns how many there were. */
export async function skip(
  database: Database,
  filter: DeadLetterFilter,
  decision: Decision,
): Promise<number> {
  return applyDecision(database, filter, { action: 'skip', ...decision }, false)
}

/** The number of dead letters per transaction. A full batch takes about 0.2 s. */
const BATCH_SIZE = 1_000

/** The timeout of each transaction. A million events may be waiting behind one dead letter. */
const DECISION_TIMEOUT_MS = 60_000

/**
 * Applies a decision to the events that match now, except those that are being delivered. An event that
 * fails again meanwhile is not processed twice.
 */
async function applyDecision(
  database: Database,
  filter: DeadLetterFilter,
  decision: Decision & Pick<DecisionRecord, 'action'>,
  forceExpired: boolean,
): Promise<number> {
  const { action, by, reason } = decision
  const { rows } = await database.query<{ edge: string; ids: readonly string[] }>(
    `select name as edge, array_agg(id::text order by seq) as ids from hf.waiting_event where ${MATCHES_FILTER} group by name order by name`,
    filterParams(filter),
    { timeoutMs: DECISION_TIMEOUT_MS },
  )
  let count = 0
  for (const { edge, ids } of rows) {
    for (let from = 0; from < ids.length; from += BATCH_SIZE) {
      const selection = {
        given: 'unnest($2::uuid[]) as given(wanted)',
        lookup: `(name, tenant, id) = ($1, '', wanted) and (status <> 'running' and error is not null) is true`,
        params: [edge, ids.slice(from, from + BATCH_SIZE)],
      }
      const change = (isSelected: string): string => decisionSql(isSelected, action)
      count += await applyBatch(
        database,
        edge,
        withLockedRows(selection, change, [action, by, reason, forceExpired]),
        (changed) =>
          decisionAuditStatement(decision, {
            name: filter.edge ?? 'any subscription',
            item: filter.id,
            action,
            count: changed,
          }),
      )
    }
  }
  return count
}

/** Runs statements whose last one returns the `key` of each event that it has changed, and audits them unless there is none. */
export async function applyBatch(
  database: Database,
  edge: string,
  statements: readonly Statement[],
  audit: (count: number) => Statement,
): Promise<number> {
  return database.transaction({ timeoutMs: DECISION_TIMEOUT_MS }, async (tx) => {
    const lock = { text: lockEdgesSql('select $1::text'), params: [edge] }
    const results = await queryAllByIndex(tx, [lock, ...statements])
    // The statement determines the row type.
    const rows = (results.at(-1)?.rows ?? []) as readonly { readonly key: string }[]
    if (rows.length === 0) return 0
    const keys = [...new Set(rows.map(({ key }) => key))]
    await tx.queryAll([
      ...readyFirstEvents('select $1::text, unnest($2::text[]), 0', [edge, keys]),
      audit(rows.length),
    ])
    return rows.length
  })
}

/** Returns the statement that adds `count` messages to the audit entry of a decision. */
export function decisionAuditStatement(
  { by, reason, entryId }: Decision,
  change: Omit<AuditedChange, 'kind'>,
): Statement {
  return auditStatement({ actor: by, reason, entryId }, { kind: 'dead-letter', ...change })
}

// A handler runs only while it holds the event's inbox claim. If it failed, the event had not been
// consumed before, and its changes were rolled back. An invalid message never reached a handler.
const HAD_NO_EFFECT = `($6 or ${CODE} in ('HF_HANDLER_FAILED', 'HF_DB_STATEMENT_FAILED', 'HF_MESSAGE_INVALID',
  'HF_FAIL_REQUESTED', 'HF_RETRY_REQUESTED', 'HF_ENDING_NOT_RETURNED'))`

const AGE_FROM_NOW = `jsonb_build_object('since',
  to_char(clock_timestamp() at time zone 'utc', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))`

// A decision resets `enqueued_at`, but the reported lag must include the time before it.
const WITH_WAIT = `headers || jsonb_build_object('waitedMs', coalesce((headers ->> 'waitedMs')::bigint, 0)
  + greatest(0, extract(epoch from clock_timestamp() - enqueued_at) * 1000)::bigint)`

/**
 * Returns SQL that records a decision for each row of `source`. The tuple names the parameters that hold the action,
 * the operator and the reason. The record moves with the event's bucket. The first skip of an event has a predictable
 * ID, by which a consumer recognizes a redelivery.
 */
export function buildAuditInsert(
  source: string,
  [action, by, reason]: readonly [string, string, string],
): string {
  return `insert into hf.inbox (bucket, id, kind, state, response)
  select bucket,
    case when ${action}::text = 'skip' and row_number() over (partition by edge, id) = 1
        and (select 1 from hf.inbox where id = ${skipIdSql('decided.edge', 'decided.id')}) is null
      then ${skipIdSql('edge', 'id')} else hf.inbox_id('dead:' || edge, id || '/' || nextval('hf.seq')) end,
    hf.inbox_kind('dead'), 'dead',
    jsonb_build_object('edge', edge, 'id', id,
    'action', ${action}::text, 'by', ${by}::text, 'reason', ${reason}::text,
    'event', headers ->> 'event')::text
  from (select * from ${source}) as decided`
}

/** The columns of a waiting event that `buildAuditInsert` and `applyBatch` need. */
export const AUDITED_COLUMNS = 'bucket, name as edge, event_id as id, ordering_key as key, headers'

const RENEW = `error = null, error_pattern = null, error_code = null,
  key = headers ->> 'event', enqueued_at = clock_timestamp(),
  headers = ${WITH_WAIT} || case when ${HAD_NO_EFFECT} then ${AGE_FROM_NOW} else '{}' end`

// An event that had given up its place enters again like a new one, so `readyFirstEvents` decides whether it is first.
const redriveSql = (isSelected: string): string => `
  renumbered as materialized (
    select location, hf.next_seq() as new_seq from (
      select ctid as location from hf.waiting_event where ${isSelected} and (status = 'failed' and ordering_key <> '') is true order by seq) as ended),
  returned as (
    update hf.waiting_event set seq = new_seq, status = 'blocked', expires_at = null, failures = 0, retrying_since = null, retried_ms = 0, ${RENEW}
    from renumbered where ctid = location returning ${AUDITED_COLUMNS}),
  retried as (
    update hf.waiting_event set ${RETRY_SQL}, ${RENEW}
    where ${isSelected} and (status <> 'blocked' and (status <> 'failed' or ordering_key = '')) is true returning ${AUDITED_COLUMNS}),
  changed as (select * from returned union all select * from retried)`

// If the first event of a key has had no effect, neither have those behind it. Recent ones are well within the retention.
const decisionSql = (isSelected: string, action: DecisionRecord['action']): string => `
  with renewed as (
    update hf.waiting_event set enqueued_at = clock_timestamp(), headers = ${WITH_WAIT} || case when is_new then ${AGE_FROM_NOW} else '{}' end
    from (select location, is_new from (
      select ordering_key, seq, ${HAD_NO_EFFECT} from hf.waiting_event where ${isSelected} and (status not in ('failed', 'blocked')) is true) as first(wanted, after_seq, is_new), lateral (
      select ctid as location from hf.waiting_event
      where ${hasKeySql('$1::text', 'wanted')}
        and seq > after_seq
        and enqueued_at < clock_timestamp() - interval '1 day'
      ${OPTIMIZATION_FENCE}) as later
    ${OPTIMIZATION_FENCE}) as behind
    where ctid = location),
  ${action === 'skip' ? `changed as (delete from hf.waiting_event where ${isSelected} returning ${AUDITED_COLUMNS})` : redriveSql(isSelected)},
  recorded as (${buildAuditInsert('changed', ['$3', '$4', '$5'])})
  select key from changed`

function filterParams(filter: DeadLetterFilter): readonly unknown[] {
  const { edge, key, id, code, event, cause, account } = filter
  return [edge, key, id, code, event, cause, account].map((value) => value ?? null)
}
