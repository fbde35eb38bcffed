/**
 * Lists, redrives and skips dead letters, which are messages that the relay has stopped retrying.
 *
 * A dead letter keeps its position in the outbox and blocks later messages with the same key,
 * because those could otherwise act on a state that never existed. If skipping is safe, the
 * subscriber can declare `onDeadLetter: 'skip'`, or an operator can skip the message and give a
 * reason.
 *
 * Invariants:
 *   K1. A redrive does not change `seq`, so a redriven message is delivered before later messages
 *       with its key.
 *   K2. A message that has outlived the consumer's inbox retention can still be delivered if it is
 *       known to have had no effect. Either its last error proves that, or the operator confirms it
 *       (`RenewalOptions`).
 *   K3. The statement that applies a decision also records it, with the operator and the message.
 *       The record of a skipped message includes its payload.
 *   K4. A decision about many messages is applied in ordered batches. If a batch fails, the earlier
 *       ones stay applied, and repeating the decision applies the rest.
 */
import {
  type AuditedChange,
  auditStatement,
  type Database,
  isOwnedSql,
  type Statement,
} from '../../db/index.ts'
import type { System } from '../../model/index.ts'
import { keyNotIn } from '../../execution/outbox/index.ts'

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
  /** The code of the last error, such as `HF_HANDLER_FAILED`. */
  readonly code?: string | undefined
  /** See `DeadLetter.account`. */
  readonly account?: string | undefined
}

/** A message that the relay has stopped retrying. */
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

// Masks the parts of an error that differ between messages with the same cause.
const CAUSE = String.raw`regexp_replace(last_error,
  '[0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\m[0-9]+\M', '…', 'g')`

const MATCHES_FILTER = `last_error is not null and ${isOwnedSql()} and ($1::text is null or edge = $1) and ($2::text is null or key = $2)
  and ($3::text is null or id = $3) and ($4::text is null or split_part(last_error, ':', 1) = $4)
  and ($5::text is null or headers ->> 'event' = $5) and ($6::text is null or ${CAUSE} = $6)
  and ($7::text is null or headers ->> 'account' = $7)`

const ACCOUNT = `coalesce(headers ->> 'account', '')`

const IS_DEAD = `due_at = 'infinity' and ${MATCHES_FILTER}`

// Only messages older than a minute count as failing, because a younger one may have failed on a
// single lost response. Age is used instead of the attempt count, which grows slowly while the
// relay backs off from an unhealthy consumer. An operator who has just set an override looks for its
// effect, so those messages are listed at once.
const IS_FAILING = `due_at < 'infinity' and ${MATCHES_FILTER}
  and (created_at < clock_timestamp() - interval '1 minute' or last_error like 'HF_OVERRIDE_ACTIVE%')`

/** Returns up to 1,000 dead letters of a service, oldest first. */
export async function listDeadLetters(
  database: Database,
  filter: DeadLetterFilter = {},
): Promise<readonly DeadLetter[]> {
  const { rows } = await database.query<DeadLetter>(
    `select edge, headers ->> 'event' as event, key, id, ${ACCOUNT} as account, attempts, last_error as "lastError",
       (extract(epoch from clock_timestamp() - created_at) * 1000)::float8 as "ageMs"
     from hf.outbox where ${IS_DEAD} order by seq limit ${LISTED_MAX}`,
    filterParams(filter),
  )
  return rows
}

/**
 * A group of events of one type that failed with the same error, ignoring numbers and IDs in its
 * text.
 */
export interface FailureCause {
  readonly edge: string
  readonly event: string
  /** The error text, with `…` in place of each number, ID and trace ID. */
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

/**
 * Like `listDeadLetterCauses`, but for events that are still being retried a minute after they were
 * emitted, or that an override holds. Otherwise their consumer is unhealthy or is failing on every event.
 */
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
    `select edge, headers ->> 'event' as event, ${CAUSE} as cause,
       count(*)::int as count, count(distinct nullif(key, ''))::int as keys,
       count(distinct headers ->> 'account')::int as accounts,
       coalesce(mode() within group (order by headers ->> 'account'), '') as account,
       (extract(epoch from clock_timestamp() - min(created_at)) * 1000)::float8 as "oldestMs",
       (array_agg(id order by seq))[1] as "oldestId"
     from hf.outbox where ${condition}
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
  readonly emittedAt: string
  readonly traceparent: string
  /** The number of later messages with the same key that are waiting behind it. */
  readonly blockedCount: number
}

/** Returns the dead letters and failing events with this ID, one for each subscriber whose copy failed. */
export async function getDeadLetterDetails(
  database: Database,
  id: string,
  edge?: string,
): Promise<readonly DeadLetterDetails[]> {
  return selectDetails(database, MATCHES_FILTER, { id, edge }, LISTED_MAX)
}

/** Returns the number of dead letters that a redrive would affect, and the oldest 50 of them. */
export async function previewDeadLetters(
  database: Database,
  filter: DeadLetterFilter,
): Promise<{ readonly count: number; readonly letters: readonly DeadLetterDetails[] }> {
  const { rows } = await database.query<{ count: number }>(
    `select count(*)::int as count from hf.outbox where ${IS_DEAD}`,
    filterParams(filter),
  )
  return { count: rows[0]?.count ?? 0, letters: await selectDetails(database, IS_DEAD, filter, 50) }
}

async function selectDetails(
  database: Database,
  condition: string,
  filter: DeadLetterFilter,
  limit: number,
): Promise<readonly DeadLetterDetails[]> {
  const { rows } = await database.query<DeadLetterDetails>(
    `select edge, headers ->> 'event' as event, key, id, ${ACCOUNT} as account, attempts, last_error as "lastError",
       (extract(epoch from clock_timestamp() - created_at) * 1000)::float8 as "ageMs",
       due_at = 'infinity' as "isDead", payload, headers ->> 'time' as "emittedAt", headers ->> 'traceparent' as traceparent,
       (select count(*)::int from hf.outbox later where dead.key <> '' and later.edge = dead.edge
          and later.partition = dead.partition and later.key = dead.key and later.seq > dead.seq) as "blockedCount"
     from (select * from hf.outbox where ${condition} order by seq limit ${limit}) as dead order by seq`,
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
  readonly key: string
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
       record_json ->> 'key' as key, record_json ->> 'event' as event
     from (select created_at, response::jsonb as record_json from hf.inbox
       where state = 'dead' order by created_at desc limit ${DECISIONS_MAX}) as decided`,
  )
  return rows
}

/**
 * Controls which events may be delivered although they are older than the inbox retention
 * (`retention.ts`).
 */
export interface RenewalOptions {
  /**
   * The subscriptions whose dead letters block their key, such as `orders>inventory orders.placed`.
   * If such a dead letter had no effect, neither did the messages that wait behind it, because they
   * cannot be handled before it.
   */
  readonly blocking: readonly string[]
  /** True if the operator has verified that none of the messages had an effect. */
  readonly forceExpired?: boolean
}

/**
 * Lists the events whose dead letters block later events with the same ordering key, each prefixed
 * with its edge.
 */
export function listBlockingEvents({ eventEdges }: System): readonly string[] {
  return eventEdges.flatMap(({ name, source, events, nonBlockingEvents }) =>
    events
      .filter((each) => !nonBlockingEvents.includes(each))
      .map((each) => `${name} ${source}.${each}`),
  )
}

/** Requeues dead letters with their attempt count reset, and returns how many there were. */
export async function redrive(
  database: Database,
  filter: DeadLetterFilter = {},
  decision: Decision = { by: 'unknown', reason: '' },
  renewal: RenewalOptions = { blocking: [] },
): Promise<number> {
  return applyDecision(database, filter, { action: 'redrive', ...decision }, renewal)
}

/**
 * Permanently removes dead letters from the outbox, which unblocks their keys, and returns how many
 * there were.
 */
export async function skip(
  database: Database,
  filter: DeadLetterFilter,
  decision: Decision,
  renewal: RenewalOptions = { blocking: [] },
): Promise<number> {
  return applyDecision(database, filter, { action: 'skip', ...decision }, renewal)
}

/** The number of dead letters per statement. A full batch takes about 0.1 s. */
const BATCH_SIZE = 1_000

/** The timeout of each statement. A million events may be waiting behind one dead letter. */
const DECISION_TIMEOUT_MS = 60_000

/** The dead letters of one partition, in order. */
interface PartitionDeadLetters {
  readonly edge: string
  readonly partition: number
  readonly seqs: readonly string[]
}

/**
 * Applies a decision to the dead letters that match now. A message that is dead-lettered again
 * meanwhile is not processed twice.
 */
async function applyDecision(
  database: Database,
  filter: DeadLetterFilter,
  decision: Decision & Pick<DecisionRecord, 'action'>,
  { blocking, forceExpired = false }: RenewalOptions,
): Promise<number> {
  const { action, by, reason } = decision
  const name = filter.edge ?? 'any edge'
  const text = action === 'skip' ? SKIP : REDRIVE
  const options = { timeoutMs: DECISION_TIMEOUT_MS }
  const { rows } = await database.query<PartitionDeadLetters>(
    SELECT_DEAD_LETTERS,
    filterParams(filter),
    options,
  )
  let count = 0
  for (const { edge, partition, seqs } of rows) {
    for (let from = 0; from < seqs.length; from += BATCH_SIZE) {
      const batch = seqs.slice(from, from + BATCH_SIZE)
      const params = [edge, partition, batch, action, by, reason, blocking, forceExpired]
      count += await applyBatch(database, { text, params }, (changed) =>
        decisionAuditStatement(decision, { name, item: filter.id, action, count: changed }),
      )
    }
  }
  return count
}

/** Runs a statement that records one row per message, and audits it unless it changed nothing. */
export async function applyBatch(
  database: Database,
  { text, params }: Statement,
  audit: (count: number) => Statement,
): Promise<number> {
  return database.transaction({ timeoutMs: DECISION_TIMEOUT_MS }, async (tx) => {
    const { rowCount } = await tx.query(text, params)
    if (rowCount > 0) tx.beforeCommit(audit(rowCount))
    return rowCount
  })
}

/** Returns the statement that adds `count` messages to the audit entry of a decision. */
export function decisionAuditStatement(
  { by, reason, entryId }: Decision,
  change: Omit<AuditedChange, 'kind'>,
): Statement {
  return auditStatement({ actor: by, reason, entryId }, { kind: 'dead-letter', ...change })
}

const SELECT_DEAD_LETTERS = `
  select edge, partition, array_agg(seq::text order by seq) as seqs
  from hf.outbox where ${IS_DEAD} group by edge, partition order by edge, partition`

// A handler runs only while it holds the event's inbox claim. If it failed, the event had not been
// consumed before, and its changes were rolled back. An invalid message never reached a handler.
const HAD_NO_EFFECT = `($8 or split_part(last_error, ':', 1) in ('HF_HANDLER_FAILED', 'HF_DB_STATEMENT_FAILED', 'HF_MESSAGE_INVALID'))`

const AGE_FROM_NOW = `jsonb_build_object('since',
  to_char(clock_timestamp() at time zone 'utc', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))`

// A decision resets `created_at`, but the reported lag must include the time before it.
const WITH_WAIT = `headers || jsonb_build_object('waitedMs', coalesce((headers ->> 'waitedMs')::bigint, 0)
  + greatest(0, extract(epoch from clock_timestamp() - created_at) * 1000)::bigint)`

/**
 * Returns SQL that records a decision for each row of `source`, including the payload of skipped
 * rows. The tuple names the parameters that hold the action, the operator and the reason. The
 * record moves with the event's bucket, so that erasing a stream still reaches the payload. The
 * first skip of an event has a predictable ID, by which a consumer recognizes a redelivery.
 */
export function buildAuditInsert(
  source: string,
  [action, by, reason]: readonly [string, string, string],
): string {
  return `insert into hf.inbox (bucket, id, kind, state, response)
  select bucket,
    case when ${action}::text = 'skip' and row_number() over (partition by edge, id) = 1
        and not ${isSkippedSql('decided.edge', 'decided.id')}
      then ${skipIdSql('edge', 'id')} else hf.inbox_id('dead:' || edge, id || '/' || nextval('hf.seq')) end,
    hf.inbox_kind('dead'), 'dead',
    jsonb_build_object('edge', edge, 'id', id,
    'action', ${action}::text, 'by', ${by}::text, 'reason', ${reason}::text, 'key', key,
    'event', headers ->> 'event', 'payload', case ${action}::text when 'skip' then payload end)::text
  from (select * from ${source}) as decided`
}

/** Returns a condition that holds if an operator has skipped an event. The arguments are SQL expressions. */
export function isSkippedSql(edge: string, id: string): string {
  return `exists (select from hf.inbox as decision where decision.id = ${skipIdSql(edge, id)} offset 0)`
}

function skipIdSql(edge: string, id: string): string {
  return `hf.inbox_id('dead:' || ${edge}, ${id} || '/skip')`
}

const IS_SELECTED = `edge = $1 and partition = $2 and seq = any($3::bigint[]) and due_at = 'infinity'`

// There is no join, so that no plan compares every dead letter with every row. All CTEs see the
// rows as they were before the statement. Earlier messages with a dead letter's key have been
// delivered, so every remaining row of that key with a null `due_at` is behind it.
const buildDecisionSql = (change: string): string => `
  with halted as materialized (
    select key, ${HAD_NO_EFFECT} as is_new from hf.outbox
    where ${IS_SELECTED} and key <> '' and edge || ' ' || (headers ->> 'event') = any($7::text[])),
  renewed as (
    update hf.outbox set created_at = clock_timestamp(),
      headers = ${WITH_WAIT}
        || case when ${keyNotIn('select key from halted where is_new')} then '{}' else ${AGE_FROM_NOW} end
    where edge = $1 and partition = $2 and due_at is null and not ${keyNotIn('select key from halted')}
      -- Recent rows are well within the retention and need no update.
      and created_at < clock_timestamp() - interval '1 day'),
  changed as (${change} where ${IS_SELECTED} returning bucket, edge, id, key, headers, payload)
  ${buildAuditInsert('changed', ['$4', '$5', '$6'])}`

const SKIP = buildDecisionSql('delete from hf.outbox')

const REDRIVE = buildDecisionSql(`
  update hf.outbox set due_at = '-infinity', attempts = 0, last_error = null, created_at = clock_timestamp(),
    state_seq = nextval('hf.seq'),
    headers = ${WITH_WAIT} || case when ${HAD_NO_EFFECT} then ${AGE_FROM_NOW} else '{}' end`)

function filterParams(filter: DeadLetterFilter): readonly unknown[] {
  const { edge, key, id, code, event, cause, account } = filter
  return [edge, key, id, code, event, cause, account].map((value) => value ?? null)
}
