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
 */
import type { Database, Statement } from '../db/index.ts'
import type { Principal, Saga, SagaStatus } from '../model/index.ts'
import type { Progress, StoredSignal } from './progress.ts'
import { DEFINITION_LIVE_SQL } from './releases.ts'

/** The fields of a saga that others can change while it is claimed. */
export interface Requests {
  readonly signals: readonly StoredSignal[]
  readonly cancelReason: string | null
  readonly isPaused: boolean
  readonly changes: number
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
  readonly token: number
  readonly owner: string
  readonly status: SagaStatus
  readonly definition: string
  readonly context: StoredContext
  readonly progress: Progress
  readonly stuckReason: string | null
  readonly startedAtMs: number
  /** The database's time at the claim. */
  readonly nowMs: number
}

/** What a worker writes after planning. */
export interface Checkpoint {
  readonly status: SagaStatus
  readonly definition: string
  readonly progress: Progress
  /** `undefined` if no event was consumed. */
  readonly signals: readonly StoredSignal[] | undefined
  readonly stuckReason: string | undefined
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
  wake_at = case when saga.owner is null and saga.expires_at is null
                 then least(saga.wake_at, clock_timestamp()) else saga.wake_at end`

const REQUESTS = `signals, cancel_reason as "cancelReason", is_paused as "isPaused", changes`

/** The result of a poll for one saga name. */
export interface QueueState {
  readonly name: string
  readonly hasReady: boolean
  readonly isPaused: boolean
  /** The limit that an operator has set. */
  readonly maxConcurrency: number | null
  /** The number of rows of any name that this poll made ready. */
  readonly woken: number
}

/** Makes expired timers and claims ready, and returns the state of each name's queue. */
export async function poll(database: Database, names: readonly string[]): Promise<QueueState[]> {
  const { rows } = await database.query<QueueState>(
    `with due as (
       select name, id from hf.saga where not is_ready and wake_at <= now()
       order by wake_at limit ${BATCH_ROWS} for no key update skip locked),
     woken as (
       update hf.saga set is_ready = true, owner = null from due
       where saga.name = due.name and saga.id = due.id returning saga.name)
     select name, coalesce(is_paused, false) as "isPaused", max_concurrency as "maxConcurrency",
       (select count(*)::int from woken) as woken,
       name in (select name from woken) or (
         select true from hf.saga where saga.name = wanted.name and is_ready
         order by key limit 1) is not null as "hasReady"
     from unnest($1::text[]) as wanted(name) left join hf.saga_control using (name)`,
    [names],
  )
  return rows
}

/** Returns the next keys that have ready sagas, in order. It reads one index entry per key. */
export async function findReadyKeys(
  database: Database,
  name: string,
  { after, limit }: { readonly after: string | undefined; readonly limit: number },
): Promise<readonly string[]> {
  const { rows } = await database.query<{ key: string }>(
    `with recursive keys(key, position) as (
       select ${firstReadyKey(after === undefined ? 'saga.key >= $2' : 'saga.key > $2')}, 1
       union all
       select ${firstReadyKey('saga.key > keys.key')}, position + 1 from keys
       where key is not null and position < $3)
     select key from keys where key is not null order by position`,
    [name, after ?? '', limit],
  )
  return rows.map(({ key }) => key)
}

/** Selects the sagas to claim. */
export interface ClaimRequest {
  readonly saga: Saga
  readonly owner: string
  /** The keys to serve, in order. They share `limit` equally. */
  readonly keys: readonly string[]
  readonly limit: number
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
  const { saga, owner, keys, max, definitions } = request
  const { maxPerKey } = saga.concurrency
  const paramsFor = (limit: number): readonly unknown[] => {
    const share = Math.ceil(limit / keys.length)
    return [saga.name, owner, keys, share, maxPerKey ?? null, limit, definitions]
  }
  if (max === undefined && maxPerKey === undefined) {
    const { rows } = await database.query<ClaimedSaga>(CLAIM_SQL, paramsFor(request.limit))
    return { claimed: rows, isFull: false }
  }
  return database.transaction({ timeoutMs: CLAIM_TIMEOUT_MS }, async (tx) => {
    await tx.query('select 1 from hf.saga_control where name = $1 for update', [saga.name])
    const { rows } = await tx.query<{ count: number }>(
      'select count(*)::int from hf.saga where name = $1 and owner is not null',
      [saga.name],
    )
    const free = (max ?? Infinity) - (rows[0]?.count ?? 0)
    if (free <= 0) return { claimed: [], isFull: true }
    const claimed = await tx.query<ClaimedSaga>(CLAIM_SQL, paramsFor(Math.min(free, request.limit)))
    return { claimed: claimed.rows, isFull: claimed.rowCount >= free }
  })
}

const CLAIM_SQL = `
  with chosen as (
    select oldest.id from unnest($3::text[]) with ordinality as wanted(key, position), lateral (
      select id from hf.saga
      where name = $1 and is_ready and key = wanted.key and definition not in (
        select hash from hf.saga_definition
        where name = $1 and hash <> all($7::text[]) and ${DEFINITION_LIVE_SQL})
      order by wake_at
      limit case when $5::int is null then $4::int else greatest(0, least($4::int, $5::int - (
        select count(*) from hf.saga where name = $1 and key = wanted.key and owner is not null))) end
      for no key update skip locked) as oldest
    order by position limit $6)
  update hf.saga set is_ready = false, owner = $2, token = token + 1, wake_at = ${inMs(`${CLAIM_MS}`)}
  where name = $1 and id = any(array(select id from chosen))
  returning name, id, key, token, owner, status, definition, context, progress, ${REQUESTS},
    stuck_reason as "stuckReason", ${epochMs('started_at')} as "startedAtMs",
    ${epochMs('clock_timestamp()')} as "nowMs"`

/** The fields that identify a claim. */
export type Fence = Pick<ClaimedSaga, 'name' | 'id' | 'token' | 'owner'>

const FENCE = 'name = $1 and id = $2 and token = $3 and owner = $4'

/** Reads what has changed since the claim, or returns `undefined` if the claim is lost. */
export async function readRequests(
  database: Database,
  fence: Fence,
): Promise<Requests | undefined> {
  const { rows } = await database.query<Requests>(
    `select ${REQUESTS} from hf.saga where ${FENCE}`,
    [fence.name, fence.id, fence.token, fence.owner],
  )
  return rows[0]
}

/** Saves a checkpoint, or returns false if R2 or R3 forbids it. */
export async function save(
  database: Database,
  fence: Fence & Pick<Requests, 'changes'>,
  checkpoint: Checkpoint,
): Promise<boolean> {
  const { rowCount } = await database.query(SAVE_SQL, saveParams(fence, checkpoint))
  return rowCount === 1
}

/** Builds a statement that saves a checkpoint, or else aborts its transaction. */
export function saveOrAbort(
  fence: Fence & Pick<Requests, 'changes'>,
  checkpoint: Checkpoint,
): Statement {
  return { text: SAVE_OR_ABORT_SQL, params: saveParams(fence, checkpoint) }
}

function saveParams(
  { name, id, token, owner, changes }: Fence & Pick<Requests, 'changes'>,
  { status, definition, progress, signals, stuckReason, next }: Checkpoint,
): readonly unknown[] {
  return [
    name,
    id,
    token,
    owner,
    changes,
    status,
    definition,
    JSON.stringify(progress),
    signals === undefined ? null : JSON.stringify(signals),
    stuckReason ?? null,
    next.kind === 'keep' ? next.forMs : null,
    next.kind === 'release' ? (next.wakeAtMs ?? null) : null,
    next.kind === 'finish' ? next.retentionMs : null,
  ]
}

// `greatest` usually leaves wake_at unchanged, so that the update does not touch any index.
const SAVE_SQL = `
  update hf.saga set status = $6, definition = $7, progress = $8::jsonb,
    signals = coalesce($9::jsonb, signals), stuck_reason = $10,
    owner = case when $11::float8 is not null then owner end,
    is_ready = coalesce(to_timestamp($12::float8 / 1000) <= clock_timestamp(), false),
    wake_at = case when $11::float8 is null then to_timestamp($12::float8 / 1000)
                   else greatest(wake_at, ${inMs('$11')}) end,
    expires_at = ${inMs('$13')}, updated_at = clock_timestamp()
  where ${FENCE} and changes = $5`

const SAVE_OR_ABORT_SQL = `
  with saved as (${SAVE_SQL} returning 1)
  select hf.assert_saga_saved(exists (select 1 from saved))`

/** Deletes a batch of sagas whose retention has ended, and returns their number. */
export async function purgeExpired(database: Database): Promise<number> {
  const { rowCount } = await database.query(
    `delete from hf.saga using (
       select name, id from hf.saga where expires_at <= now()
       order by expires_at limit ${BATCH_ROWS} for update skip locked) as expired
     where saga.name = expired.name and saga.id = expired.id`,
  )
  return rowCount
}

function firstReadyKey(condition: string): string {
  return `(select saga.key from hf.saga where name = $1 and is_ready and ${condition} order by 1 limit 1)`
}
