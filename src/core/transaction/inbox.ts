/**
 * The inbox table, which deduplicates commands and events with one row per idempotency key or event
 * ID.
 *
 * The row commits with the handler's writes, so the primary key decides which request takes effect.
 * A concurrent duplicate waits for the original. If the original commits, the duplicate reads its
 * stored response. If the original rolls back, the duplicate runs instead. There is no "in progress"
 * state, so a crash leaves nothing to clean up.
 *
 * An event's duplicate waits on the primary key, because the row is inserted first. A command's row
 * needs the response, so it is usually inserted last, and an advisory lock keeps the duplicate out (`key-wait.ts`).
 *
 * Invariants:
 *   transaction-begins-with-its-key: A handler's transaction begins by locking its key or inserting its row.
 *   inbox-row-is-read-separately: The row is read in a separate statement. Combined with the lock or the insert, it
 *     would read a snapshot from before the original committed and find nothing.
 *   replays-are-byte-identical: A response is stored exactly as it was sent, so a replay is identical byte for byte.
 *   replay-locks-the-earlier-claim: A transaction that reports an earlier claim locks that claim's row. With
 *     synchronous replication, a row can be visible on the primary before any standby has it: after a restart of the
 *     primary, or after the original's wait was canceled. A read-only commit does not wait for the standby. A row lock
 *     writes WAL, so the commit waits, and a standby that confirms it also has the earlier WAL of the original.
 *   command-rows-need-key-lock: A transaction that inserts or cancels a command's row holds the key's lock.
 *
 * Source: IETF draft idempotency-key-header; ADR 0017.
 */
import type { Database, Transaction } from '../db/database.ts'
import type { Executor, Statement } from '../db/connection.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { sqlTag } from '../db/statement-tags.ts'
import type { IdempotencyScope } from '../model/principal.ts'
import type { Rows } from '../model/executor.ts'
import { inboxId, inboxKind, type KeyOrigin } from './inbox-id.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { decryptResponse, encryptResponse, storedFingerprint } from './encrypted-records.ts'

/** Identifies an inbox row. `id` is unique within `scope` while the row is retained. */
export interface Claim {
  /** `call:<service>.<operation>:<caller>` or `event:<edge>`. */
  readonly scope: string
  readonly id: string
  /** `inboxId(scope, id)`. Set it if several statements need it. */
  readonly rowId?: string
  readonly origin?: KeyOrigin | undefined
  /** The input's fingerprint. Set it if a different input with the same ID must be rejected. */
  readonly fingerprint?: Uint8Array | undefined
  /** Encrypts the response and the fingerprint. */
  readonly keyring?: Keyring | undefined
  /** Which requests share the ID, if that is more than those of one principal. */
  readonly sharedBy?: IdempotencyScope | undefined
  /** True if the request does not make this claim, but undoes the call that made it. */
  readonly isCompensation?: boolean
  /** True if a repeated run can skip calls that an earlier one has made. */
  readonly isResumable?: boolean
}

/** Describes the inbox row of an earlier claim. */
export interface InboxRecord {
  /**
   * `'cancelled'` means that the key was canceled before its request arrived, or by a
   * compensation. `'dead'` records an operator's decision about a dead letter.
   */
  readonly state: 'done' | 'cancelled' | 'dead'
  readonly fingerprint: Uint8Array | undefined
  readonly status: number | undefined
  readonly body: string | undefined
}

/** Returns the values of the columns `id` and `kind`. */
export function idAndKind(keyClaim: Claim): readonly [id: string, kind: number] {
  return [rowIdOf(keyClaim), inboxKind(keyClaim.scope, keyClaim.origin)]
}

/** Returns the primary key of a claim's row. */
export function rowIdOf({ rowId, scope, id }: Claim): string {
  return rowId ?? inboxId(scope, id)
}

// The table's OID keeps the locks of services that share a database apart.
const LOCK_KEY = `$1::bigint # 'hf.inbox'::regclass::oid::bigint`

const TRY_LOCK = `${sqlTag('lock-key')} pg_try_advisory_xact_lock(${LOCK_KEY})`
const TRY_LOCK_SQL = `select ${TRY_LOCK} as locked`
const LOCK_SQL = `select ${sqlTag('lock-key')} pg_advisory_xact_lock(${LOCK_KEY})`

/** A lock is named by 64 bits of a SHA-256, so a client cannot find a key that blocks another client's. */
function lockOf(keyClaim: Claim): string {
  return String(BigInt.asIntN(64, BigInt(`0x${rowIdOf(keyClaim)}`)))
}

/**
 * Builds the statement that locks a command's key until the transaction ends (command-rows-need-key-lock), if the key
 * is free.
 */
export function lockKeyStatement(keyClaim: Claim): Statement {
  return { text: TRY_LOCK_SQL, params: [lockOf(keyClaim)], isPlannedOnce: true }
}

/** Reads the result of `lockKeyStatement`. */
export function hasLocked(result: Rows<unknown> | undefined): boolean {
  return Object(result?.rows[0]).locked === true
}

/**
 * Tries to lock a command's key, and then locks its row (replay-locks-the-earlier-claim), in one round trip. It needs
 * read committed, because at a higher level the row is read with a snapshot from before the lock.
 */
export async function lockKey(
  tx: Transaction,
  keyClaim: Claim,
): Promise<{ readonly record: InboxRecord | undefined; readonly isLocked: boolean }> {
  const [lock, found] = await tx.queryAll([
    lockKeyStatement(keyClaim),
    findRecordStatement(keyClaim),
  ])
  // The select list determines the row type.
  return {
    record: toRecord(keyClaim, (found?.rows ?? []) as readonly InboxRow[]),
    isLocked: hasLocked(lock),
  }
}

const INSERT_SQL = `insert into hf.inbox (id, kind, fingerprint, status, response)
  values ($1::uuid, $2, $3, $4, $5)`

/** Builds the statement that inserts a row. It fails its transaction if the row exists. */
export function insertRecordStatement(
  keyClaim: Claim,
  response?: StoredResponse,
): Statement & { readonly params: readonly unknown[] } {
  const body = response === undefined ? null : encryptResponse(keyClaim, response.body)
  const values = [storedFingerprint(keyClaim), response?.status ?? null, body]
  return { text: INSERT_SQL, params: [...idAndKind(keyClaim), ...values], isPlannedOnce: true }
}

const CLAIM_SQL = `${INSERT_SQL} on conflict do nothing`

/**
 * Claims an ID that is not a command's key, or returns false if it is already claimed. Waits for a
 * concurrent claim, up to the lock timeout.
 */
export async function claim(tx: Executor, keyClaim: Claim): Promise<boolean> {
  const { rowCount } = await tx.query(CLAIM_SQL, insertRecordStatement(keyClaim).params)
  return rowCount === 1
}

const CLAIM_KEY_SQL = `insert into hf.inbox (id, kind, fingerprint)
  select $2::uuid, $3::int, $4::bytea where ${TRY_LOCK} on conflict do nothing`

/** Locks and claims a command's key (command-rows-need-key-lock). Returns false at once if it is claimed or locked. */
export async function claimKey(tx: Transaction, keyClaim: Claim): Promise<boolean> {
  const params = claimKeyParams(keyClaim)
  const [inserted] = await tx.queryAll([{ text: CLAIM_KEY_SQL, params, isPlannedOnce: true }])
  return inserted?.rowCount === 1
}

/** Works like `claimKey` in a transaction of the application. */
export async function tryClaimKey(executor: Executor, keyClaim: Claim): Promise<boolean> {
  return (await executor.query(CLAIM_KEY_SQL, claimKeyParams(keyClaim))).rowCount === 1
}

function claimKeyParams(keyClaim: Claim): readonly unknown[] {
  return [lockOf(keyClaim), ...idAndKind(keyClaim), storedFingerprint(keyClaim)]
}

/**
 * Stores a business error, unless the key is claimed. It waits for the key's lock, which a duplicate
 * may hold for one round trip.
 */
export async function storeRefusal(
  tx: Transaction,
  keyClaim: Claim,
  response: StoredResponse | undefined,
): Promise<boolean> {
  const [, inserted] = await tx.queryAll([
    { ...lockKeyStatement(keyClaim), text: LOCK_SQL },
    { ...insertRecordStatement(keyClaim, response), text: CLAIM_SQL },
  ])
  return inserted?.rowCount === 1
}

/**
 * Marks the ID as canceled, so that a later request with it does not run. Returns false if it is
 * already claimed.
 */
export async function insertTombstone(tx: Executor, keyClaim: Claim): Promise<boolean> {
  const inserted = await tx.query(
    "insert into hf.inbox (id, kind, state) values ($1::uuid, $2, 'cancelled') on conflict do nothing",
    idAndKind(keyClaim),
  )
  return inserted.rowCount > 0
}

/** Claims several IDs as `claim` does, and returns those that were not already claimed. */
export async function claimAll(
  tx: Executor,
  scope: string,
  ids: readonly string[],
): Promise<ReadonlySet<string>> {
  const [only] = ids
  // The single-row insert is the common case, and is cheaper for the server.
  if (only !== undefined && ids.length === 1)
    return new Set((await claim(tx, { scope, id: only })) ? ids : [])
  const eventIds = new Map(ids.map((id) => [inboxId(scope, id), id]))
  const { rows } = await tx.query<{ id: string }>(
    `insert into hf.inbox (id, kind) select id, $2 from unnest($1::uuid[]) as wanted(id)
     on conflict do nothing returning id`,
    [[...eventIds.keys()], inboxKind(scope)],
  )
  return new Set(rows.flatMap(({ id }) => eventIds.get(id.replaceAll('-', '')) ?? []))
}

/** Returns those of the IDs that have no committed claim. @throws HF_DB_* */
export async function findUnclaimed(
  database: Database,
  scope: string,
  ids: readonly string[],
): Promise<Set<string>> {
  const text = `select ordinality::int as place from unnest($1::uuid[]) with ordinality as wanted(row_id)
    where (select 1 from hf.inbox where id = row_id) is not null`
  const params = [ids.map((id) => inboxId(scope, id))]
  const { rows } = await queryByIndex<{ place: number }>(database, {
    text,
    params,
    isPlannedOnce: true,
  })
  const claimed = new Set(rows.map(({ place }) => ids[place - 1]))
  return new Set(ids.filter((id) => !claimed.has(id)))
}

/**
 * Builds the statement that makes a commit wait until these earlier claims are replicated
 * (replay-locks-the-earlier-claim).
 */
export function lockClaims(scope: string, ids: readonly string[]): Statement {
  return {
    text: 'select 1 from hf.inbox where id = any($1::uuid[]) for key share',
    params: [ids.map((id) => inboxId(scope, id))],
  }
}

/**
 * Locks (replay-locks-the-earlier-claim) and returns the row of an earlier committed claim, or returns `undefined` if
 * there is none.
 */
export async function findRecord(
  executor: Executor,
  keyClaim: Claim,
): Promise<InboxRecord | undefined> {
  const { text, params } = findRecordStatement(keyClaim)
  const { rows } = await executor.query<InboxRow>(text, params)
  return toRecord(keyClaim, rows)
}

/**
 * Works like `findRecord` in a transaction of the application, which does not know whether the
 * database is a cluster. If it is, this waits as `whenVisible` does.
 */
export async function findVisibleRecord(
  executor: Executor,
  keyClaim: Claim,
): Promise<InboxRecord | undefined> {
  const text = FIND_SQL.replace(' from ', `, to_regproc('hf.await_commits')::text as barrier from `)
  const { rows } = await executor.query<InboxRow & { barrier: string | null }>(text, [
    rowIdOf(keyClaim),
  ])
  if (rows[0]?.barrier) await executor.query('select hf.await_commits()', [])
  return toRecord(keyClaim, rows)
}

/**
 * Works like `findRecord`, but outside a transaction. Throws HF_DB_LOCK_TIMEOUT after waiting
 * `lockTimeoutMs` for the lock.
 */
export async function findRecordWithTimeout(
  database: Pick<Database, 'queryAll'>,
  keyClaim: Claim,
  timeouts: { readonly timeoutMs: number; readonly lockTimeoutMs: number },
): Promise<InboxRecord | undefined> {
  const { timeoutMs, lockTimeoutMs } = timeouts
  const setLockTimeout = {
    text: `select set_config('lock_timeout', $1, true)`,
    params: [String(Math.ceil(lockTimeoutMs))],
    isSetting: true,
  }
  const results = await database.queryAll([setLockTimeout, findRecordStatement(keyClaim)], {
    timeoutMs,
  })
  // The select list determines the row type.
  return toRecord(keyClaim, (results.at(-1)?.rows ?? []) as readonly InboxRow[])
}

interface InboxRow {
  readonly state: InboxRecord['state']
  /** In hexadecimal, which every client reads in the same way. */
  readonly fingerprint: string | null
  readonly status: number | null
  readonly response: string | null
}

const FIND_SQL = `select ${sqlTag('find-key')} state, encode(fingerprint, 'hex') as fingerprint, status, response from hf.inbox where id = $1::uuid for key share`

function findRecordStatement(keyClaim: Claim): Statement & { readonly params: readonly unknown[] } {
  return { text: FIND_SQL, params: [rowIdOf(keyClaim)] }
}

function toRecord(keyClaim: Claim, [row]: readonly InboxRow[]): InboxRecord | undefined {
  if (row === undefined) return undefined
  return {
    state: row.state,
    fingerprint: row.fingerprint === null ? undefined : Buffer.from(row.fingerprint, 'hex'),
    status: row.status ?? undefined,
    body: row.response === null ? undefined : decryptResponse(keyClaim, row.response),
  }
}

/** Stores the response in the claim's row, in the handler's transaction. */
export async function storeResponse(
  tx: Executor,
  keyClaim: Claim,
  response: StoredResponse,
): Promise<void> {
  const { text, params } = storeResponseStatement(keyClaim, response)
  await tx.query(text, params)
}

/** The parts of a response that are stored. */
interface StoredResponse {
  readonly status: number
  readonly body: string
}

/**
 * Builds the statement that stores a response. The row already exists, so the upsert always updates
 * it. An upsert always finds the row by its primary key, so unlike an update it does not need to be
 * replanned each time.
 */
export function storeResponseStatement(
  keyClaim: Claim,
  { status, body }: StoredResponse,
): Statement {
  return {
    text: STORE_RESPONSE_SQL,
    params: [...idAndKind(keyClaim), status, encryptResponse(keyClaim, body)],
  }
}

const STORE_RESPONSE_SQL = `
  insert into hf.inbox (id, kind, status, response) values ($1::uuid, $2, $3, $4)
  on conflict (id) do update set status = excluded.status, response = excluded.response`
