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
 *   R7. A statement that claims a saga or makes it ready sets its `xid` (`scan-bounds.ts`).
 */
import {
  atMs,
  type Database,
  epochMs,
  inMs,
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
  /** The step of another saga that waits for this one. */
  readonly parent?: { readonly name: string; readonly id: string } | undefined
  /** The key of that step. It replaces the start time in idempotency keys, because a restore can repeat the start. */
  readonly parentKey?: string | undefined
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

/** The assignments with which any process reports a change to a saga and wakes it (R3). */
export const WAKE_SQL = `
  changes = saga.changes + 1,
  is_ready = saga.owner is null and saga.expires_at is null,
  is_woken = saga.owner is null and saga.expires_at is null,
  wake_at = case when saga.owner is null and saga.expires_at is null
                 then least(saga.wake_at, clock_timestamp()) else saga.wake_at end,
  xid = case when saga.owner is null then pg_current_xact_id() else saga.xid end`

/** True for a row whose retention has ended. It no longer counts, even before it is deleted. */
export const IS_EXPIRED_SQL = 'coalesce(saga.expires_at <= clock_timestamp(), false)'

const IS_OWNED = isOwnedSql()

const REQUESTS = `signals, cancel_reason as "cancelReason", is_paused as "isPaused", changes,
  (select hash from hf.saga_definition as known where known.name = $1 and ${DEFINITION_LIVE_SQL}
   order by live_since desc limit 1) as "latestDefinition"`

/** The select list of a `ClaimedSaga`. The parameter $1 must be the saga's name. */
export const CLAIMED_COLUMNS: string = `name, id, key, bucket, token, owner, status, definition, context, progress,
  ${REQUESTS}, stuck_reason as "stuckReason", crashes, ${epochMs('started_at')} as "startedAtMs",
  ${epochMs('clock_timestamp()')} as "nowMs"`

/** Times in ms before which a scan would find only dead index entries (`scan-bounds.ts`). */
export interface TimeBounds {
  /** For the `wake_at` of timers and claims. */
  readonly timersFromMs: number
  readonly expiredFromMs: number
}

/** Scans from the start. */
export const NO_TIME_BOUNDS: TimeBounds = { timersFromMs: -Infinity, expiredFromMs: -Infinity }

/** The lowest `wake_at` among the ready sagas of one key, in ms. `Infinity` if there are none. */
export interface KeyBounds {
  readonly wokenFromMs: number
  readonly backlogFromMs: number
}

/** Describes a snapshot: the transactions that it has not seen are `xids` and those from `xmax` on. */
export interface Seen {
  readonly xmax: string
  readonly xids: readonly string[]
  /** The value of `SCOPE_SQL` for which the transaction IDs are valid. */
  readonly scope: string
}

/** It changes when sagas may have arrived from elsewhere: by a failover, a restore or a move. */
const SCOPE_SQL = `concat_ws('/', extract(epoch from pg_postmaster_start_time()), 'hf.saga'::regclass::oid,
  (select concat_ws('/', count(*), sum(bucket), sum(epoch)) from hf.shard_bucket where state = 'owned'))`

/** Returns the SQL for the rows that match `condition` and whose `xid` is unseen and at most `upTo`. */
export const unseenSql = (xmax: string, xids: string, upTo: string, condition: string): string => `
  (select xid, xid from unnest(${xids}::text[]::xid8[]) as xid
   union all select ${xmax}::text::xid8, ${upTo}) as unseen(low, high),
  lateral (select name, key, is_woken, wake_at, xid from hf.saga
    where ${condition} and xid between low and high order by xid offset 0) as saga`

/** A time is written a moment before it commits, so the bound stays this far behind the clock. */
const RECENT_SQL = `now() - interval '2 seconds'`

const nextBound = (column: string, condition: string, from: string): string =>
  `(select ${epochMs(`least(${RECENT_SQL}, (
     select ${column} from hf.saga where ${column} between ${atMs(from)} and ${RECENT_SQL}
       and ${condition} and ${IS_OWNED} order by 1 limit 1))`)})`

/** The result of a poll for one saga name. */
export interface QueueState extends TimeBounds {
  readonly name: string
  /** True if a saga must run in isolation or is parked, even if it is not ready. */
  readonly hasSuspects: boolean
  readonly isPaused: boolean
  /** The limit that an operator has set. */
  readonly maxConcurrency: number | null
  /** The number of rows of any name that this poll made ready. */
  readonly woken: number
  /** See `Seen.scope`. */
  readonly scope: string
}

/**
 * Makes expired timers and claims ready, and returns the state of each name's queue. An expired claim
 * counts as a crash, unless it belongs to `worker`, which is evidently alive. A woken saga gets a new
 * `wake_at`, because a `KeyBounds` could not advance among many timers for the same moment.
 */
export async function poll(
  database: Pick<Database, 'queryAll'>,
  names: readonly string[],
  worker: string,
  bounds: TimeBounds = NO_TIME_BOUNDS,
): Promise<QueueState[]> {
  const { rows } = await queryByIndex<QueueState>(database, {
    text: `with due as (
       select name, id from hf.saga where not is_ready and wake_at between ${atMs('$3')} and now() and ${IS_OWNED}
       order by wake_at limit ${BATCH_ROWS} for no key update skip locked),
     woken as (
       update hf.saga set is_ready = true, is_woken = true, owner = null,
         wake_at = clock_timestamp(), xid = pg_current_xact_id(),
         crashes = crashes + (owner is not null and not starts_with(owner, $2))::int from due
       where saga.name = due.name and saga.id = due.id and ${isHeldSql()} returning saga.name, key, crashes, expires_at)
     select name, coalesce(is_paused, false) as "isPaused", max_concurrency as "maxConcurrency",
       (select count(*)::int from woken) as woken,
       (select ${SCOPE_SQL}) as scope, ${nextBound('wake_at', 'not is_ready', '$3')} as "timersFromMs",
       ${nextBound('expires_at', 'true', '$4')} as "expiredFromMs",
       name in (select name from woken where ${IS_SUSPECT_SQL}) or (
         select true from hf.saga where saga.name = wanted.name and ${IS_SUSPECT_SQL}
         order by key limit 1) is not null as "hasSuspects"
     from unnest($1::text[]) as wanted(name) left join hf.saga_control using (name)
     ${sqlTag('saga-poll')}`,
    params: [names, worker, bounds.timersFromMs, bounds.expiredFromMs],
  })
  return rows
}

/** Returns a SQL expression for the time at which `poll` next finds work, if that is within a minute. */
export function selectNextWake(names: readonly string[], bind: (value: unknown) => string): string {
  return `least(
    (select wake_at from hf.saga
     where not is_ready and wake_at < now() + interval '1 minute' and ${IS_OWNED} order by wake_at limit 1),
    (select now() from unnest(${bind(names)}::text[]) as wanted(name) left join hf.saga_control using (name)
     where is_paused is not true and (
       select true from hf.saga where saga.name = wanted.name and is_ready and ${IS_OWNED} order by key limit 1)
     limit 1))`
}

/** Returns the SQL for the lowest key that has a ready saga and matches a condition. */
export const firstReadyKey = (name: string, condition: string): string =>
  `(select saga.key from hf.saga where saga.name = ${name} and is_ready and ${condition} order by 1 limit 1)`

/** Returns the next keys that have ready sagas, in order. It reads one index entry per key. */
export async function findReadyKeys(
  database: Database,
  name: string,
  range: { readonly after: string | undefined; readonly limit: number },
): Promise<readonly string[]> {
  const { after, limit } = range
  const { rows } = await queryByIndex<{ key: string }>(database, {
    text: `with recursive keys(key, position) as (
       select ${firstReadyKey('$1', after === undefined ? 'saga.key >= $2' : 'saga.key > $2')}, 1
       union all
       select ${firstReadyKey('$1', 'saga.key > keys.key')}, position + 1 from keys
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

const CLAIMABLE = `name = $1 and is_ready and key = wanted.key and ${IS_OWNED}
  and coalesce(successor, definition) not in (
    select hash from hf.saga_definition where name = $1 and hash <> all($6::text[]) and ${DEFINITION_LIVE_SQL})`

const oldestOf = (parts: string): string => `
  select part_oldest.ctid from (values ${parts}) as part(is_woken, from_ms), lateral (
    select ctid from hf.saga
    where ${CLAIMABLE} and saga.is_woken = part.is_woken and wake_at >= ${atMs('from_ms')} and not ${IS_SUSPECT_SQL}
    order by wake_at limit share for no key update skip locked) as part_oldest
  limit share`

/** Which of a key's ready sagas a claim takes, and in which order. */
const LANES: Readonly<Record<Lane, string>> = {
  any: oldestOf('(true, woken_from_ms), (false, backlog_from_ms)'),
  woken: oldestOf('(true, woken_from_ms)'),
  suspect: `select ctid from hf.saga where ${CLAIMABLE} and ${IS_SUSPECT_SQL}
    order by case when key > '' then crashes end desc, wake_at limit share for no key update skip locked`,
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
  /** Where the ready sagas of a key begin. By default they are searched from the start. */
  readonly boundsOf?: (key: string) => KeyBounds | undefined
  /** Every claim that is still held has an `xid` that this has not seen. */
  readonly seenClaims?: Seen | undefined
}

/** The claimed sagas. `isFull` means that the limit across all instances has been reached. */
export interface Claims {
  readonly claimed: readonly ClaimedSaga[]
  readonly isFull: boolean
  /** The transactions of the earlier claims that were still held, if a limit needed their count. */
  readonly heldXids?: readonly string[]
}

/** A process that is paused while it holds the lock delays other claims for about this long. */
const CLAIM_TIMEOUT_MS = 3_000

/** Claims ready sagas within the concurrency limits. */
export async function claim(database: Database, request: ClaimRequest): Promise<Claims> {
  const { saga, owner, keys, max, definitions, lane = 'any' } = request
  const { maxPerKey } = saga.concurrency
  // After a restore, a shard can have old copies of sagas that have continued on another one.
  const gate = saga.shardBy === undefined ? '' : 'and hf.is_ownership_checked()'
  const text = claimSql(lane, gate)
  const bounds = keys.map((key) => request.boundsOf?.(key))
  const woken = bounds.map((each) => each?.wokenFromMs ?? -Infinity)
  const backlog = bounds.map((each) => each?.backlogFromMs ?? -Infinity)
  const claimUpTo = (
    target: Pick<Database, 'queryAll'>,
    limit: number,
    held: readonly HeldClaims[],
  ) => {
    const shares = keys.map((key) => {
      const free = (maxPerKey ?? Infinity) - countClaims(held.filter((each) => each.key === key))
      return Math.max(0, Math.min(free, Math.ceil(limit / keys.length)))
    })
    const params = [saga.name, owner, keys, shares, limit, definitions, woken, backlog]
    return queryByIndex<ClaimedSaga>(target, { text, params, isPlannedOnce: true })
  }
  if (max === undefined && maxPerKey === undefined)
    return { claimed: (await claimUpTo(database, request.limit, [])).rows, isFull: false }
  return database.transaction({ timeoutMs: CLAIM_TIMEOUT_MS }, async (tx) => {
    await tx.query('select 1 from hf.saga_control where name = $1 for update', [saga.name])
    const held = await findHeldClaims(tx, request)
    const heldXids = held.map(({ xid }) => xid)
    const free = (max ?? Infinity) - countClaims(held)
    if (free <= 0) return { claimed: [], isFull: true, heldXids }
    const { rows } = await claimUpTo(tx, Math.min(free, request.limit), held)
    return { claimed: rows, isFull: rows.length >= free, heldXids }
  })
}

/** The sagas of one key that one transaction has claimed, and that are still claimed. */
interface HeldClaims {
  readonly key: string
  readonly xid: string
  readonly count: number
}

function countClaims(held: readonly HeldClaims[]): number {
  return held.reduce((sum, { count }) => sum + count, 0)
}

async function findHeldClaims(
  tx: Transaction,
  { saga, seenClaims }: ClaimRequest,
): Promise<readonly HeldClaims[]> {
  const { xmax = '0', xids = [], scope = '' } = seenClaims ?? {}
  const { rows } = await queryByIndex<HeldClaims>(tx, {
    text: HELD_CLAIMS_SQL,
    params: [saga.name, xmax, xids, scope],
  })
  return rows
}

const XID_MAX = `'9223372036854775807'`

const IS_HELD_CLAIM = `name = $1 and owner is not null and ${IS_OWNED}`

// In another scope, the claims can have any transaction ID.
const HELD_CLAIMS_SQL = `
  with scope as materialized (select ${SCOPE_SQL} = $4 as is_same)
  select key, xid::text, count(*)::int from (
    select key, xid from ${unseenSql('$2', '$3', XID_MAX, IS_HELD_CLAIM)} where (select is_same from scope)
    union all
    select key, xid from hf.saga where ${IS_HELD_CLAIM} and not (select is_same from scope)) as held
  group by key, held.xid`

// The update finds the locked rows by ctid. By ID, PostgreSQL 15 scans all sagas with the name.
const claimSql = (lane: Lane, gate: string): string => `
  with chosen as (
    select oldest.ctid as location
    from unnest($3::text[], $4::int[], $7::float8[], $8::float8[])
        with ordinality as wanted(key, share, woken_from_ms, backlog_from_ms, position),
      lateral (${LANES[lane]}) as oldest
    order by position limit $5)
  update hf.saga set is_ready = false, is_woken = false, owner = $2, token = token + 1,
    wake_at = ${inMs(`${CLAIM_MS}`)}, xid = pg_current_xact_id()
  where ctid = any(array(select location from chosen)) and ${isHeldSql()} ${gate}
  returning ${CLAIMED_COLUMNS}`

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
  const statement = { text: READ_REQUESTS_SQL, params: fenceParams(fence) }
  const { rows } = await queryByIndex<Requests>(database, statement)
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
  const { rowCount } = await queryByIndex(database, { text, params: saveParams(write) })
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
  owner, is_ready, wake_at, expires_at, updated_at, token, xid)`

// `greatest` usually leaves wake_at unchanged, so that the update does not touch any index.
const SAVED_VALUES = `next.status, next.definition, next.progress,
  coalesce(next.signals, saga.signals), next.stuck_reason, coalesce(next.crashes, 0), next.successor,
  case when keep_ms is not null then saga.owner end,
  coalesce(to_timestamp(wake_ms / 1000) <= clock_timestamp(), false),
  case when keep_ms is null then to_timestamp(wake_ms / 1000)
       else greatest(saga.wake_at, ${inMs('keep_ms')}) end,
  ${inMs('retain_ms')}, clock_timestamp(), saga.token + 1,
  case when keep_ms is null then pg_current_xact_id() else saga.xid end`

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
