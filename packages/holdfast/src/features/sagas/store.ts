/**
 * The statements with which workers claim sagas and save their progress.
 *
 * A row is ready (due and unclaimed), claimed (it has an owner until `wake_at`), waiting (for
 * `wake_at`, an event or an operator) or finished. Recovery is not a separate procedure: an expired
 * claim becomes ready exactly as an expired timer does.
 *
 * Invariants:
 *   R1. Only the database's clock decides that a timer or a claim has expired.
 *   R2. A checkpoint is saved only under the claim that produced it. The owner is compared as well
 *       as the token, because a failover that loses commits can reissue a token.
 *   R3. A checkpoint is saved only if no event, cancellation or pause has arrived since the worker
 *       read the row. So no wakeup is lost, and a race with a timeout has exactly one winner.
 *   R4. Claims for a limited saga are serialized by a row lock, so the limit holds across instances.
 *   R5. Every checkpoint increases the token, so a worker that missed the commit of its own
 *       checkpoint has lost its claim and cannot overwrite it.
 *   R6. A shard neither wakes, claims nor saves a saga whose bucket it does not own.
 */
import {
  type Database,
  isHeldSql,
  isOwnedSql,
  queryByIndex,
  type Statement,
  sqlTag,
  type Transaction,
} from '../../db/index.ts'
import type { Principal, Saga, SagaStatus } from '../../model/index.ts'
import { type ArchivedStep, insertArchivedSql } from './archive.ts'
import { CRASHES_PARKED, IS_SUSPECT_SQL, type SuspectKey } from './crashes.ts'
import type { Progress, StoredSignal } from './progress.ts'
import { DEFINITION_LIVE_SQL } from './releases.ts'

/** The fields of a saga that others can change while it is claimed. */
export interface Requests {
  readonly signals: readonly StoredSignal[]
  readonly cancelReason: string | null
  readonly isPaused: boolean
  readonly changes: number
  /** The live definition that was deployed last. */
  readonly latestDefinition: string | null
}

/** The context of the transaction that started a saga. */
export interface StoredContext {
  readonly traceparent?: string | undefined
  /** The end user for whom the steps run. */
  readonly principal?: Principal | undefined
}

/** A saga that this process has claimed. */
export interface ClaimedSaga extends Requests {
  readonly name: string
  readonly id: string
  readonly key: string
  /** Negative if the saga belongs to no bucket. */
  readonly bucket: number
  readonly token: number
  readonly owner: string
  readonly status: SagaStatus
  readonly definition: string
  readonly context: StoredContext
  readonly progress: Progress
  readonly stuckReason: string | null
  readonly crashes: number
  readonly startedAtMs: number
  /** The database's time at the claim. */
  readonly nowMs: number
}

/** What a worker writes after planning. */
export interface Checkpoint {
  readonly status: SagaStatus
  readonly definition: string
  readonly progress: Progress
  /** The records that have left `progress` since the last checkpoint. */
  readonly archived?: readonly ArchivedStep[]
  /** `undefined` if no event was consumed. */
  readonly signals: readonly StoredSignal[] | undefined
  readonly stuckReason: string | undefined
  /** @defaultValue 0 */
  readonly crashes?: number | undefined
  /** The definition that must claim the saga next, as long as it is live. */
  readonly successor?: string | undefined
  readonly next:
    | { readonly kind: 'keep'; readonly forMs: number }
    | { readonly kind: 'release'; readonly wakeAtMs: number | undefined }
    | { readonly kind: 'finish'; readonly retentionMs: number }
}

/** How long a new claim lasts. A checkpoint extends it if the next action can take longer. */
export const CLAIM_MS = 10_000

/** The SQLSTATE that `hf.assert_saga_saved` raises. */
export const NOT_SAVED_SQLSTATE = 'HF0S1'

/** Bounds the work of one maintenance statement. */
export const BATCH_ROWS = 1_000

/** Converts a timestamp to milliseconds since the Unix epoch, in SQL. */
export const epochMs = (timestamp: string): string =>
  `floor(extract(epoch from ${timestamp}) * 1000)::float8`

/** The SQL for the time that lies a number of milliseconds ahead. */
export const inMs = (parameter: string): string =>
  `clock_timestamp() + ${parameter}::float8 * interval '1 millisecond'`

/** The assignments with which any process reports a change to a saga and wakes it (R3). */
export const WAKE_SQL = `
  changes = saga.changes + 1,
  is_ready = saga.owner is null and saga.expires_at is null,
  is_woken = saga.owner is null and saga.expires_at is null,
  wake_at = case when saga.owner is null and saga.expires_at is null
                 then least(saga.wake_at, clock_timestamp()) else saga.wake_at end`

/** True for a row whose retention has ended. It no longer counts, even before it is deleted. */
export const IS_EXPIRED_SQL = 'coalesce(saga.expires_at <= clock_timestamp(), false)'

const IS_OWNED = isOwnedSql()

const REQUESTS = `signals, cancel_reason as "cancelReason", is_paused as "isPaused", changes,
  (select hash from hf.saga_definition as known where known.name = saga.name and ${DEFINITION_LIVE_SQL}
   order by live_since desc limit 1) as "latestDefinition"`

/** The select list of a `ClaimedSaga`. */
export const CLAIMED_COLUMNS: string = `name, id, key, bucket, token, owner, status, definition, context, progress,
  ${REQUESTS}, stuck_reason as "stuckReason", crashes, ${epochMs('started_at')} as "startedAtMs",
  ${epochMs('clock_timestamp()')} as "nowMs"`

/** The result of a poll for one saga name. */
export interface QueueState {
  readonly name: string
  readonly hasReady: boolean
  /** True if a ready saga has a concurrency key. */
  readonly hasKeys: boolean
  /** True if a saga must run in isolation or is parked, even if it is not ready. */
  readonly hasSuspects: boolean
  readonly isPaused: boolean
  /** The limit that an operator has set. */
  readonly maxConcurrency: number | null
  /** The number of rows of any name that this poll made ready. */
  readonly woken: number
}

/**
 * Makes expired timers and claims ready, and returns the state of each name's queue. An expired claim
 * counts as a crash, unless it belongs to `worker`, which is evidently alive.
 */
export async function poll(
  database: Database,
  names: readonly string[],
  worker: string,
): Promise<QueueState[]> {
  const { rows } = await queryByIndex<QueueState>(database, {
    text: `with due as (
       select name, id from hf.saga where not is_ready and wake_at <= now() and ${IS_OWNED}
       order by wake_at limit ${BATCH_ROWS} for no key update skip locked),
     woken as (
       update hf.saga set is_ready = true, is_woken = true, owner = null,
         crashes = crashes + (owner is not null and not starts_with(owner, $2))::int from due
       where saga.name = due.name and saga.id = due.id and ${isHeldSql()} returning saga.name, key, crashes, expires_at)
     select name, coalesce(is_paused, false) as "isPaused", max_concurrency as "maxConcurrency",
       (select count(*)::int from woken) as woken,
       name in (select name from woken) or (
         select true from hf.saga where saga.name = wanted.name and is_ready
         order by key limit 1) is not null as "hasReady",
       name in (select name from woken where key > '') or (
         select true from hf.saga where saga.name = wanted.name and is_ready and key > ''
         order by key limit 1) is not null as "hasKeys",
       name in (select name from woken where ${IS_SUSPECT_SQL}) or (
         select true from hf.saga where saga.name = wanted.name and ${IS_SUSPECT_SQL}
         order by key limit 1) is not null as "hasSuspects"
     from unnest($1::text[]) as wanted(name) left join hf.saga_control using (name)
     ${sqlTag('saga-poll')}`,
    params: [names, worker],
  })
  return rows
}

/** Returns a SQL expression for the time at which `poll` next finds work for these sagas. */
export function selectNextWake(names: readonly string[], bind: (value: unknown) => string): string {
  return `least(
    (select wake_at from hf.saga where not is_ready and wake_at is not null and ${IS_OWNED} order by wake_at limit 1),
    (select now() from unnest(${bind(names)}::text[]) as wanted(name) left join hf.saga_control using (name)
     where is_paused is not true and (
       select true from hf.saga where saga.name = wanted.name and is_ready and ${IS_OWNED} order by key limit 1)
     limit 1))`
}

const firstReadyKey = (condition: string): string =>
  `(select saga.key from hf.saga where name = $1 and is_ready and ${condition} order by 1 limit 1)`

/** Returns the next keys that have ready sagas, in order. It reads one index entry per key. */
export async function findReadyKeys(
  database: Database,
  name: string,
  range: { readonly after: string | undefined; readonly limit: number },
): Promise<readonly string[]> {
  const { after, limit } = range
  const { rows } = await queryByIndex<{ key: string }>(database, {
    text: `with recursive keys(key, position) as (
       select ${firstReadyKey(after === undefined ? 'saga.key >= $2' : 'saga.key > $2')}, 1
       union all
       select ${firstReadyKey('saga.key > keys.key')}, position + 1 from keys
       where key is not null and position < $3)
     select key from keys where key is not null order by position ${sqlTag('saga-poll')}`,
    params: [name, after ?? '', limit],
    isPlannedOnce: true,
  })
  return rows.map(({ key }) => key)
}

/** Summarizes the suspects of each key. Only sagas that were running during crashes are read. */
export async function findSuspectKeys(
  database: Database,
  name: string,
  worker: string,
): Promise<readonly SuspectKey[]> {
  const { rows } = await queryByIndex<SuspectKey>(database, {
    text: `select key, max(crashes) as crashes, count(*) filter (where crashes >= $3)::int as parked,
       bool_or(is_ready) as "hasReady", bool_or(is_ready and crashes >= $3) as "hasReadyParked",
       bool_or(owner is not null) as "hasClaimed",
       bool_or(owner is not null and not starts_with(owner, $2)) as "isClaimedElsewhere"
     from hf.saga where name = $1 and ${IS_SUSPECT_SQL} and ${IS_OWNED} group by key ${sqlTag('saga-poll')}`,
    params: [name, worker, CRASHES_PARKED],
  })
  return rows
}

/** Which of a key's ready sagas a claim takes, and in which order. */
const LANES: Readonly<Record<Lane, string>> = {
  any: `not ${IS_SUSPECT_SQL} order by is_woken desc, wake_at`,
  woken: `is_woken = true and not ${IS_SUSPECT_SQL} order by wake_at`,
  suspect: `${IS_SUSPECT_SQL} order by case when key > '' then crashes end desc, wake_at`,
}

/** The name of a group of ready sagas. */
export type Lane = 'any' | 'woken' | 'suspect'

/** Selects the sagas to claim. */
export interface ClaimRequest {
  readonly saga: Saga
  readonly owner: string
  /** The keys to serve, in order. They share `limit` equally. */
  readonly keys: readonly string[]
  readonly limit: number
  /** @defaultValue 'any' */
  readonly lane?: Lane
  /** The limit across all instances, if there is one. */
  readonly max: number | undefined
  /** The definitions that this release runs even while another release that has them is live. */
  readonly definitions: readonly string[]
}

/** The claimed sagas. `isFull` means that the limit across all instances has been reached. */
export interface Claims {
  readonly claimed: readonly ClaimedSaga[]
  readonly isFull: boolean
}

/** A process that is paused while it holds the lock delays other claims for about this long. */
const CLAIM_TIMEOUT_MS = 3_000

/** Claims ready sagas within the concurrency limits. */
export async function claim(database: Database, request: ClaimRequest): Promise<Claims> {
  const { saga, owner, keys, max, definitions, lane = 'any' } = request
  const { maxPerKey } = saga.concurrency
  // After a restore, a shard can have old copies of sagas that have continued on another one.
  const gate = saga.shardBy === undefined ? '' : 'and hf.is_ownership_checked()'
  const paramsFor = (limit: number): readonly unknown[] => {
    const share = Math.ceil(limit / keys.length)
    return [saga.name, owner, keys, share, limit, definitions]
  }
  if (max === undefined && maxPerKey === undefined) {
    const text = lane === 'any' && gate === '' ? CLAIM_SQL : claimSql(lane, '$4', gate)
    const statement = { text, params: paramsFor(request.limit), isPlannedOnce: true }
    const { rows } = await queryByIndex<ClaimedSaga>(database, statement)
    return { claimed: rows, isFull: false }
  }
  // The counts are planned each time, because only the sizes of the indexes tell which one is right.
  return database.transaction({ timeoutMs: CLAIM_TIMEOUT_MS }, async (tx) => {
    await tx.query('select 1 from hf.saga_control where name = $1 for update', [saga.name])
    const { rows } = await queryByIndex<{ count: number }>(tx, {
      text: `select count(*)::int from hf.saga where name = $1 and owner is not null and ${IS_OWNED}`,
      params: [saga.name],
    })
    const free = (max ?? Infinity) - (rows[0]?.count ?? 0)
    if (free <= 0) return { claimed: [], isFull: true }
    const params = [...paramsFor(Math.min(free, request.limit)), maxPerKey ?? null]
    const claimed = await tx.query<ClaimedSaga>(claimSql(lane, LIMIT_PER_KEY, gate), params)
    return { claimed: claimed.rows, isFull: claimed.rowCount >= free }
  })
}

// The update finds the locked rows by ctid. By ID, PostgreSQL 15 scans all sagas with the name.
const claimSql = (lane: Lane, limitPerKey: string, gate = ''): string => `
  with chosen as (
    select oldest.ctid as location from unnest($3::text[]) with ordinality as wanted(key, position), lateral (
      select ctid from hf.saga
      where name = $1 and is_ready and key = wanted.key and ${IS_OWNED} and coalesce(successor, definition) not in (
        select hash from hf.saga_definition
        where name = $1 and hash <> all($6::text[]) and ${DEFINITION_LIVE_SQL})
        and ${LANES[lane]} limit ${limitPerKey} for no key update skip locked) as oldest
    order by position limit $5)
  update hf.saga set is_ready = false, is_woken = false, owner = $2, token = token + 1,
    wake_at = ${inMs(`${CLAIM_MS}`)}
  where ctid = any(array(select location from chosen)) and ${isHeldSql()} ${gate}
  returning ${CLAIMED_COLUMNS}`

const CLAIM_SQL = claimSql('any', '$4')

const LIMIT_PER_KEY = `
  case when $7::int is null then $4::int else greatest(0, least($4::int, $7::int - (
    select count(*) from hf.saga where name = $1 and key = wanted.key and owner is not null and ${IS_OWNED}))) end`

/** The fields that identify a claim. */
export type Fence = Pick<ClaimedSaga, 'name' | 'id' | 'token' | 'owner'>

/** What a row must still contain for a checkpoint to be saved (R2, R3). */
export type Guard = Fence & Pick<Requests, 'changes'>

/** A checkpoint of one saga. */
export interface Write {
  readonly guard: Guard
  readonly checkpoint: Checkpoint
}

// With `owner =`, the planner could scan the index of all claimed sagas instead of the primary key.
const holdsClaim = (token: string, owner: string): string =>
  `saga.token = ${token} and saga.owner is not distinct from ${owner}`

const passesGuard = (token: string, owner: string, changes: string): string =>
  `${holdsClaim(token, owner)} and saga.changes = ${changes}`

/** Reads what has changed since the claim, or returns `undefined` if the claim is lost. */
export async function readRequests(
  database: Database,
  fence: Fence,
): Promise<Requests | undefined> {
  const { rows } = await database.query<Requests>(READ_REQUESTS_SQL, fenceParams(fence))
  return rows[0]
}

/** Like `readRequests`, but nothing can change until the transaction ends. */
export async function lockRequests(tx: Transaction, fence: Fence): Promise<Requests | undefined> {
  const text = `${READ_REQUESTS_SQL} for no key update`
  return (await tx.frameworkQuery<Requests>(text, fenceParams(fence))).rows[0]
}

/** Makes a claim last for at least `forMs` from now, unless it is lost. */
export async function renewClaim(database: Database, fence: Fence, forMs: number): Promise<void> {
  await database.query(
    `update hf.saga set wake_at = greatest(wake_at, ${inMs('$5')}) where ${IS_CLAIMED_ROW}`,
    [...fenceParams(fence), forMs],
  )
}

const IS_CLAIMED_ROW = `name = $1 and id = $2 and ${holdsClaim('$3', '$4')}`

const READ_REQUESTS_SQL = `select ${REQUESTS} from hf.saga where ${IS_CLAIMED_ROW}`

function fenceParams({ name, id, token, owner }: Fence): readonly unknown[] {
  return [name, id, token, owner]
}

/** Saves a checkpoint, or returns false if R2 or R3 forbids it. It waits if the row is locked. */
export async function save(database: Database, write: Write): Promise<boolean> {
  const text = isArchiving(write.checkpoint) ? SAVE_AND_ARCHIVE_SQL : SAVE_SQL
  const { rowCount } = await database.query(text, saveParams(write))
  return rowCount === 1
}

/** Builds a statement that saves a checkpoint, or else aborts its transaction. */
export function saveOrAbort(write: Write): Statement {
  const text = isArchiving(write.checkpoint) ? ARCHIVE_OR_ABORT_SQL : SAVE_OR_ABORT_SQL
  return { text, params: saveParams(write), isPlannedOnce: true }
}

/** True if a checkpoint archives records, which `saveUnlocked` cannot do. */
export function isArchiving({ archived = [] }: Checkpoint): boolean {
  return archived.length > 0
}

/** Saves the checkpoints that R2 and R3 allow and whose rows are not locked, and returns them. */
export async function saveUnlocked(
  database: Database,
  writes: readonly Write[],
): Promise<ReadonlySet<Write>> {
  const entries = writes.map(({ guard, checkpoint }, index) => ({
    index,
    ...guard,
    ...toRecord(checkpoint),
  }))
  const { rows } = await queryByIndex<{ index: number }>(database, {
    text: SAVE_UNLOCKED_SQL,
    params: [JSON.stringify(entries)],
    isPlannedOnce: true,
  })
  return new Set(rows.flatMap(({ index }) => writes[index] ?? []))
}

function saveParams({ guard, checkpoint }: Write): readonly unknown[] {
  const { name, id, token, owner, changes } = guard
  const params = [name, id, token, owner, changes, JSON.stringify(toRecord(checkpoint))]
  return isArchiving(checkpoint) ? [...params, JSON.stringify(checkpoint.archived)] : params
}

/** Returns the fields of `RECORD_COLUMNS`. A field that is left out is null. */
function toRecord({
  status,
  definition,
  progress,
  signals,
  stuckReason,
  crashes,
  successor,
  next,
}: Checkpoint): object {
  return {
    status,
    definition,
    progress,
    signals,
    stuck_reason: stuckReason,
    crashes,
    successor,
    keep_ms: next.kind === 'keep' ? next.forMs : undefined,
    wake_ms: next.kind === 'release' ? next.wakeAtMs : undefined,
    retain_ms: next.kind === 'finish' ? next.retentionMs : undefined,
  }
}

const RECORD_COLUMNS = `status text, definition text, progress jsonb, signals jsonb,
  stuck_reason text, crashes int, successor text, keep_ms float8, wake_ms float8, retain_ms float8`

const SAVED_COLUMNS = `(status, definition, progress, signals, stuck_reason, crashes, successor,
  owner, is_ready, wake_at, expires_at, updated_at, token)`

// `greatest` usually leaves wake_at unchanged, so that the update does not touch any index.
const SAVED_VALUES = `next.status, next.definition, next.progress,
  coalesce(next.signals, saga.signals), next.stuck_reason, coalesce(next.crashes, 0), next.successor,
  case when keep_ms is not null then saga.owner end,
  coalesce(to_timestamp(wake_ms / 1000) <= clock_timestamp(), false),
  case when keep_ms is null then to_timestamp(wake_ms / 1000)
       else greatest(saga.wake_at, ${inMs('keep_ms')}) end,
  ${inMs('retain_ms')}, clock_timestamp(), saga.token + 1`

const SET_IF_GUARDED = `set ${SAVED_COLUMNS} = (
    select ${SAVED_VALUES} from jsonb_to_record($6::jsonb) as next(${RECORD_COLUMNS}))
  where ${passesGuard('$3', '$4', '$5')}`

const SAVE_SQL = `update hf.saga ${SET_IF_GUARDED} and name = $1 and id = $2`

const AND_ARCHIVE = `, archived as (${insertArchivedSql('saved', '$7')})`

const SAVE_AND_ARCHIVE_SQL = `
  with saved as (${SAVE_SQL} returning name, id, bucket)${AND_ARCHIVE} select 1 from saved`

// A handler's transaction cannot have planner settings, but an upsert always finds its row by the
// primary key, so its plan can be cached. If it inserts a row instead, the assertion rolls that back.
const saveOrAbortSql = (andArchive: string): string => `
  with saved as (
    insert into hf.saga as saga (name, id, status, is_paused) values ($1, $2, 'running', true)
    on conflict (name, id) do update ${SET_IF_GUARDED} returning name, id, bucket, token)${andArchive}
  select hf.assert_saga_saved(exists (select 1 from saved where token > 0))`

const SAVE_OR_ABORT_SQL = saveOrAbortSql('')
const ARCHIVE_OR_ABORT_SQL = saveOrAbortSql(AND_ARCHIVE)

// A row that another transaction has just updated has a new ctid, so it is skipped like a locked one.
const SAVE_UNLOCKED_SQL = `
  update hf.saga set ${SAVED_COLUMNS} = (${SAVED_VALUES})
  from jsonb_to_recordset($1::jsonb)
    as next(index int, name text, id text, token int, owner text, changes int, ${RECORD_COLUMNS}),
    lateral (
      select ctid from hf.saga
      where saga.name = next.name and saga.id = next.id
        and ${passesGuard('next.token', 'next.owner', 'next.changes')}
      for no key update skip locked) as locked
  where saga.ctid = locked.ctid and ${isHeldSql()} returning next.index`
