/**
 * Fencing: the database rejects the transactions of a leader that has been replaced (ADR 0008).
 *
 * Invariants:
 *   fenced-tokens-never-decrease: In commit order, the tokens of fenced transactions never decrease. The fence locks
 *     the lease's row until the transaction ends, and a takeover waits for that lock.
 *   stale-token-aborts-the-transaction: A stale token raises an error in the database, so the transaction cannot commit
 *     even if the client ignores the error.
 *   takeover-delay-is-bounded: A paused or dead client delays a takeover by at most one statement and one idle period,
 *     each limited to the TTL.
 *
 * Source: Kleppmann, How to do distributed locking (2016).
 */
import { inFrameworkSchema } from '../schema-lookup.ts'
import { STALE_TOKEN_SQLSTATE } from '../tables/leases.ts'
import type { Statement } from '../connection.ts'
import { HoldfastError, InvalidTokenError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import type { LeaderLease } from '../../model/leader-lease.ts'
import { toExecutor } from '../sql-clients/executor.ts'
import { sqlTag } from '../statement-tags.ts'

/** Distinguishes the leases of leaders from those of relays. */
export const LEADER_LEASE_PREFIX = 'leader:'

/** Returns the name of a leader's row in `hf.lease`. */
export function leaseNameOf(leaderName: string): string {
  return `${LEADER_LEASE_PREFIX}${leaderName}`
}

/** Returns the statement that fences a transaction whose duration is already limited. */
export function fenceStatement({ name, token, holder }: LeaderLease): Statement {
  return {
    text: `select hf.fence($1::text, $2::text::bigint, $3::text)::text ${sqlTag('fence')}`,
    params: [leaseNameOf(name), String(token), holder],
  }
}

/**
 * Fences a transaction that you opened: it commits before any transaction of a later leader, or not
 * at all. Call it first in the transaction, on the database of the campaign. `tx` is your SQL library's own object.
 *
 * For the rest of the transaction, `statement_timeout` and `idle_in_transaction_session_timeout` are
 * at most the TTL, so that a paused or dead client cannot block the next leader.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_LEASE_LOST (effect none) if the lease has expired, was released or was taken over. The
 *   database has then aborted the transaction.
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none) if no transaction is open.
 * @example
 * await db.transaction().execute(async (trx) => {
 *   await fence(trx, lease)
 *   await trx.insertInto('report').values(report).execute()
 * })
 */
export async function fence(tx: object, lease: LeaderLease): Promise<void> {
  const executor = inFrameworkSchema(toExecutor(tx))
  // The limits come first, because the client may be paused as soon as it has the lock.
  await executor.query(LIMIT_TRANSACTION, [String(Math.ceil(lease.ttlMs))])
  const { text, params } = fenceStatement(lease)
  const { rows } = await rejectStale(
    executor.query<{ marker: string | null }>(`${text}, ${READ_MARKER} as marker`, params),
    `token ${lease.token} no longer holds the lease of '${lease.name}'`,
  )
  if (rows[0]?.marker === 'on') return
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: '`fence` was called outside a transaction, so it would protect nothing',
    fix: 'Send BEGIN first, and run `fence` and your statements on the same connection.',
  })
}

/**
 * Checks a fencing token that a leader of another service has sent, in the receiver's transaction.
 * The database remembers the highest token for each `name` and rejects lower ones.
 *
 * It also works under `tenancy` or `SET LOCAL ROLE`. With a query builder as `tx`, run
 * `select hf.accept_token(name, token)` instead, which needs privileges (docs/services/reference/experimental.md).
 *
 * @experimental This API can change in any minor version.
 * @throws HF_LEASE_LOST (effect none) if a higher token was accepted. The database has then aborted
 *   the transaction.
 * @throws HF_INPUT_INVALID (effect none) if the token is not an integer from 1 to 2^63 - 1.
 * @example
 * await acceptToken(tx, { name: 'pricing', token: input.token })
 */
export async function acceptToken(
  tx: object,
  { name, token }: { readonly name: string; readonly token: bigint | string },
): Promise<void> {
  if (!/^[1-9]\d{0,18}$/.test(String(token)) || BigInt(token) >= 2n ** 63n) {
    throw new InvalidTokenError(
      `the fencing token for '${name}' is not a positive 64-bit integer. Send \`String(lease.token)\``,
    )
  }
  const executor = inFrameworkSchema(toExecutor(tx))
  await rejectStale(
    executor.query(acceptTokenSql(name, BigInt(token))),
    `token ${token} of '${name}' is lower than one that was already accepted`,
  )
}

/**
 * The handler's role may have no access to the `hf` schema, so the check runs as the connection's.
 * It must be one statement, because `tenancy` sets the role again for each. A `do` block takes no
 * parameters, so the name is hex-encoded.
 */
function acceptTokenSql(name: string, token: bigint): string {
  return `do $$
    declare handler_role text := current_setting('role');
    begin
      perform set_config('role', null, true);
      perform hf.accept_token(convert_from(decode('${Buffer.from(name).toString('hex')}', 'hex'), 'UTF8'), ${token});
      perform set_config('role', handler_role, true);
    end $$`
}

// A transaction-local setting is still set in the next statement only inside a transaction.
const READ_MARKER = `current_setting('holdfast.fence', true)`

const LIMIT_TRANSACTION = `
  select set_config('holdfast.fence', 'on', true), set_config(name,
    least(nullif(extract(epoch from current_setting(name)::interval) * 1000, 0), $1::text::int)::int::text, true)
  from unnest(array['statement_timeout', 'idle_in_transaction_session_timeout']) as name`

const CAUSE_DEPTH_MAX = 8

/** Converts the database's error, which each SQL library wraps in its own way. */
async function rejectStale<T>(result: Promise<T>, detail: string): Promise<T> {
  try {
    return await result
  } catch (cause) {
    let error = cause
    for (let depth = 0; depth < CAUSE_DEPTH_MAX && isError(error); depth += 1) {
      // Prisma has its own error codes, and reports the SQLSTATE only in the message.
      const isStale =
        isHoldfastError(error, 'HF_LEASE_LOST') ||
        Reflect.get(error, 'code') === STALE_TOKEN_SQLSTATE ||
        error.message.includes(`\`${STALE_TOKEN_SQLSTATE}\``)
      if (isStale) throw new HoldfastError('HF_LEASE_LOST', { detail, cause })
      error = error.cause
    }
    throw cause
  }
}
