/**
 * The inbox table, which deduplicates commands and events with one row per idempotency key or event
 * ID.
 *
 * The row is inserted before the handler runs and commits with the handler's writes, so the unique
 * constraint decides which request runs. A concurrent duplicate blocks on the constraint. If the
 * original commits, the duplicate reads its stored response. If the original rolls back, the
 * duplicate runs instead. There is no "in progress" state, so a crash leaves nothing to clean up.
 *
 * Invariants:
 *   I1. `claim` is the first statement of the handler's transaction.
 *   I2. `findRecord` is a separate statement. Combined with the insert, it would read a snapshot
 *       from before the original committed and find nothing.
 *   I3. A response is stored exactly as it was sent, so a replay is identical byte for byte.
 *   I4. A transaction that reports an earlier claim locks that claim's row. With synchronous
 *       replication, a row can be visible on the primary before any standby has it: after a restart
 *       of the primary, or after the original's wait was canceled. A read-only commit does not wait
 *       for the standby. A row lock writes WAL, so the commit waits, and a standby that confirms it
 *       also has the earlier WAL of the original.
 *
 * Source: IETF draft idempotency-key-header; ADR 0017.
 */
import type { Database, Executor, Statement } from '../db/index.ts'
import type { IdempotencyScope } from '../model/index.ts'

/** Identifies an inbox row. `id` is unique within `scope` while the row is retained. */
export interface Claim {
  /** `call:<service>.<operation>:<caller>` or `event:<edge>`. */
  readonly scope: string
  readonly id: string
  /** The input's fingerprint. Set it if a different input with the same ID must be rejected. */
  readonly fingerprint?: Uint8Array | undefined
  /** Which requests share the ID, if that is more than those of one principal. */
  readonly sharedBy?: IdempotencyScope | undefined
  /** True if the request does not make this claim, but undoes the call that made it. */
  readonly isCompensation?: boolean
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

/**
 * Claims the ID, or returns false if it is already claimed. Waits for a concurrent claim, up to the
 * lock timeout.
 */
export async function claim(tx: Executor, { scope, id, fingerprint }: Claim): Promise<boolean> {
  const { rowCount } = await tx.query(
    'insert into hf.inbox (scope, id, fingerprint) values ($1, $2, $3) on conflict do nothing',
    [scope, id, fingerprint ?? null],
  )
  return rowCount === 1
}

/**
 * Marks the ID as canceled, so that a later request with it does not run. Returns false if it is
 * already claimed.
 */
export async function insertTombstone(tx: Executor, { scope, id }: Claim): Promise<boolean> {
  const inserted = await tx.query(
    "insert into hf.inbox (scope, id, state) values ($1, $2, 'cancelled') on conflict do nothing",
    [scope, id],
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
  const { rows } = await tx.query<{ id: string }>(
    `insert into hf.inbox (scope, id) select $1, id from unnest($2::text[]) as wanted(id)
     on conflict do nothing returning id`,
    [scope, ids],
  )
  return new Set(rows.map(({ id }) => id))
}

/** Builds the statement that makes a commit wait until these earlier claims are replicated (I4). */
export function lockClaims(scope: string, ids: readonly string[]): Statement {
  return {
    text: 'select 1 from hf.inbox where scope = $1 and id = any($2::text[]) for key share',
    params: [scope, ids],
  }
}

/**
 * Locks (I4) and returns the row of an earlier committed claim, or returns `undefined` if there is
 * none.
 */
export async function findRecord(
  executor: Executor,
  keyClaim: Claim,
): Promise<InboxRecord | undefined> {
  const { text, params } = findRecordStatement(keyClaim)
  const { rows } = await executor.query<InboxRow>(text, params)
  return toRecord(rows)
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
  return toRecord((results.at(-1)?.rows ?? []) as readonly InboxRow[])
}

interface InboxRow {
  readonly state: InboxRecord['state']
  readonly fingerprint: Uint8Array | null
  readonly status: number | null
  readonly response: string | null
}

function findRecordStatement({
  scope,
  id,
}: Claim): Statement & { readonly params: readonly unknown[] } {
  return {
    text: 'select state, fingerprint, status, response from hf.inbox where scope = $1 and id = $2 for key share',
    params: [scope, id],
  }
}

function toRecord([row]: readonly InboxRow[]): InboxRecord | undefined {
  if (row === undefined) return undefined
  return {
    state: row.state,
    fingerprint: row.fingerprint ?? undefined,
    status: row.status ?? undefined,
    body: row.response ?? undefined,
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
  { scope, id }: Claim,
  { status, body }: StoredResponse,
): Statement {
  return { text: STORE_RESPONSE_SQL, params: [scope, id, status, body] }
}

const STORE_RESPONSE_SQL = `
  insert into hf.inbox (scope, id, status, response) values ($1, $2, $3, $4)
  on conflict (scope, id) do update set status = excluded.status, response = excluded.response`
