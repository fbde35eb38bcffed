/**
 * Idempotency keys in a transaction that the caller begins and commits, for code that does not run in a Holdfast host.
 *
 * Invariants:
 *   work-applies-once-per-key: At the READ COMMITTED isolation level, work takes effect once per idempotency key while
 *     the key is retained. A later run returns the result of the first.
 *   caller-controls-the-transaction: This module never begins, commits or rolls back a transaction.
 *   canceled-key-never-runs: If a key is canceled before its work runs, the work never runs. Canceling a key does not
 *     affect completed work.
 *   tenants-have-their-own-keys: Each tenant has its own keys, and so has the code without a tenant. A key that is
 *     stored without a record of whose it is counts for everyone until it expires.
 *   first-tenant-gets-plain-row: The first tenant to use a key stores it in a row whose ID depends only on the key.
 *     Each further tenant gets a row of its own, after that first transaction has ended.
 */
import { CURRENT_BUCKET, UNASSIGNED_BUCKET } from '../db/tables/buckets.ts'
import { inFrameworkSchema } from '../db/schema-lookup.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { describeIssues } from '../model/schema.ts'
import type { SqlExecutor } from '../model/executor.ts'
import { unchecked } from '../model/unchecked.ts'
import { type CommandResponse, toStoredResponse } from './stored-response.ts'
import { assertNotErased } from '../db/erasure-fence.ts'
import { withLabels } from './erased-responses.ts'
import { type Claim, claim, insertTombstone, storeResponse, findVisibleRecord } from './inbox.ts'
import { inProgressError } from './key-wait.ts'
import { capture } from '../model/serialization/serialize.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { ONCE_SCOPE } from './inbox-id.ts'

/** Describes the result of `runOnce`. */
export interface OnceResult<T> {
  readonly value: T
  /** True if an earlier transaction did the work, in which case `value` is its stored result. */
  readonly isReplayed: boolean
}

const ANY_JSON = unchecked()

/** An idempotency key of the application. A number is the same key as its digits. */
type OnceKey = string | number | bigint

/** Inserts the row of a key, or returns false if it exists. */
type Take = (inbox: SqlExecutor, keyClaim: Claim) => Promise<boolean>

/** The row that has a key, and whether this transaction has just inserted it. */
interface TakenKey {
  readonly keyClaim: Claim
  readonly isNew: boolean
}

function isName(value: unknown): value is OnceKey {
  return typeof value === 'string'
    ? value !== ''
    : typeof value === 'bigint' || Number.isFinite(value)
}

/** Returns the tenant as text, which is empty for none. It can come from a principal that no schema has parsed. */
function toOwner(tenant: unknown): string {
  if ((tenant ?? '') === '') return ''
  if (isName(tenant)) return String(tenant)
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      "the principal's `tenant` is not a string, so its keys cannot be kept from other tenants",
    fix: "Pass the tenant's ID as `tenant`.",
  })
}

/**
 * Finds or inserts the row that has a key for one tenant (tenants-have-their-own-keys, first-tenant-gets-plain-row).
 * The stored response names the row's `owner`.
 */
async function takeOwnedKey(
  inbox: SqlExecutor,
  key: unknown,
  owner: string,
  take: Take,
  keyring: Keyring | undefined,
): Promise<TakenKey> {
  if (!isName(key))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'the key of `runOnce` or `cancelKey` is empty, or is neither a string nor a number',
      fix: "Pass a key that identifies the work, such as 'invoice-17'.",
    })
  const first = { scope: ONCE_SCOPE, id: String(key), keyring }
  const own = { ...first, scope: `${ONCE_SCOPE}:${JSON.stringify(['tenant', owner])}` }
  // The tenant's own row is younger than the first one, and can remain when that has expired.
  if ((await findVisibleRecord(inbox, own)) !== undefined) return { keyClaim: own, isNew: false }
  if (await take(inbox, first)) return { keyClaim: first, isNew: true }
  const record = await findVisibleRecord(inbox, first)
  const stored: { readonly owner?: string } = JSON.parse(record?.body ?? '{}')
  if ((stored.owner ?? owner) === owner) return { keyClaim: first, isNew: false }
  return { keyClaim: own, isNew: await take(inbox, own) }
}

/**
 * Runs `work` once per key and tenant, in the transaction of `executor`. The key is retained for
 * one year. A concurrent run with the same key waits until this transaction ends.
 *
 * The result must be JSON, because it is stored with the key. If `work` throws, roll back the
 * transaction.
 *
 * @throws HF_IDEMPOTENCY_KEY_CANCELLED (effect none) if the key was canceled.
 * @throws HF_CONFIG_INVALID (effect none) for an invalid key, and on a shard unless Holdfast has
 *   routed the transaction.
 * @throws HF_HANDLER_FAILED (effect none) if a replay could not return the same value, such as a
 *   `Date`.
 */
export async function runOnce<T>(
  executor: SqlExecutor,
  key: OnceKey,
  work: () => Promise<T>,
  tenant?: unknown,
  keyring?: Keyring,
): Promise<OnceResult<T>> {
  let first: OnceResult<T> | undefined
  const owner = toOwner(tenant)
  const take = (inbox: SqlExecutor): Promise<TakenKey> =>
    takeOwnedKey(inbox, key, owner, claim, keyring)
  const { body } = await executeOnce(executor, take, async () => {
    const { value, erasedWith } = await withLabels({ tenant: owner }, async () => ({
      value: await work(),
    }))
    const stored = capture(ANY_JSON, value, 'output')
    if (stored.issues !== undefined) {
      throw new HoldfastError('HF_HANDLER_FAILED', {
        detail: `the result of \`runOnce\` cannot be stored for a replay: ${describeIssues(stored.issues)}`,
        fix: 'Return plain JSON data, and roll the transaction back.',
        cause: stored.cause,
      })
    }
    first = { value, isReplayed: false }
    // Without a value, there is nothing to erase, and a repeated call can still succeed.
    const labels = value === undefined ? {} : { erasedWith }
    return { status: 200, body: JSON.stringify({ ...labels, value: stored.json, owner }) }
  })
  // The same key identifies the same work, so the stored result has type T.
  return first ?? { value: Reflect.get(Object(JSON.parse(body)), 'value') as T, isReplayed: true }
}

/**
 * Claims a key with `take` and stores the response of `work`, or returns the response of an earlier claim
 * (work-applies-once-per-key).
 *
 * @throws HF_IDEMPOTENCY_KEY_MISMATCH, HF_IDEMPOTENCY_KEY_CANCELLED; HF_IDEMPOTENCY_KEY_IN_PROGRESS if `take` has not
 *   waited for a concurrent claim; HF_CONFIG_INVALID on a shard (effect none)
 */
export async function executeOnce(
  executor: SqlExecutor,
  take: (inbox: SqlExecutor) => Promise<TakenKey>,
  work: () => Promise<{ readonly status: number; readonly body: string }>,
): Promise<CommandResponse> {
  const framework = await openInbox(executor)
  const { keyClaim, isNew } = await take(framework)
  if (isNew) {
    const response = await work()
    await assertNotErased(framework)
    await storeResponse(framework, keyClaim, response)
    return { ...response, isReplayed: false }
  }
  const record = await findVisibleRecord(framework, keyClaim)
  if (record === undefined) throw inProgressError(keyClaim.id)
  const replay = toStoredResponse(record, keyClaim)
  // A key has no response yet if its own work uses it again.
  if (record.body === undefined) throw inProgressError(keyClaim.id)
  return replay
}

/**
 * Cancels an idempotency key before its work runs, in the transaction of `executor`. A later
 * `runOnce` with the key throws HF_IDEMPOTENCY_KEY_CANCELLED without running the work. Returns
 * false and changes nothing if the work has already completed.
 */
export async function cancelKey(
  executor: SqlExecutor,
  key: OnceKey,
  tenant?: unknown,
  keyring?: Keyring,
): Promise<boolean> {
  const framework = await openInbox(executor)
  const owner = toOwner(tenant)
  const { keyClaim, isNew } = await takeOwnedKey(framework, key, owner, insertTombstone, keyring)
  if (!isNew) return (await findVisibleRecord(framework, keyClaim))?.state === 'cancelled'
  await storeResponse(framework, keyClaim, { status: 200, body: JSON.stringify({ owner }) })
  return true
}

const IS_UNROUTED = `select 1 as found where hf.is_shard() and ${CURRENT_BUCKET} = ${UNASSIGNED_BUCKET}`

/** Another shard would not know the key, and a move could lose the work. */
async function openInbox(executor: SqlExecutor): Promise<SqlExecutor> {
  const framework = inFrameworkSchema(executor)
  if ((await framework.query(IS_UNROUTED, [])).rows.length === 0) return framework
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      'this database is a shard, so `runOnce`, `respondOnce` and `cancelKey` cannot be used in your own transaction',
    fix: 'Move the transaction into a command with an idempotency key, which Holdfast routes and fences.',
  })
}
