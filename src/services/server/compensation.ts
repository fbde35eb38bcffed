/**
 * Records the progress of a compensation in the inbox row of the call that it undoes.
 *
 * A compensation has no inbox row of its own. Such a row would expire separately, and could then
 * report a later call with the same key as undone. With a derived key, a compensation with another
 * input could also occupy it.
 *
 * | state     | status | response | Meaning                                               |
 * | --------- | ------ | -------- | ----------------------------------------------------- |
 * | done      | any    | set      | The call committed                                    |
 * | cancelled | any    | set      | The call committed, and its compensation has begun    |
 * | cancelled | null   | null     | The call never committed, and its compensation has begun |
 * | cancelled | 410    | null     | The compensation has finished, and undid the call     |
 * | cancelled | 404    | null     | The compensation has finished, and no call had succeeded |
 *
 * Invariants:
 *   compensation-locks-the-key-first: A compensation's transaction begins with `lockCompensated`. It fails while an
 *     original or a compensation is in progress, so each sees the result of the one before.
 *   compensation-always-writes-the-row: It always writes the row, so the commit waits for replication even if the
 *     compensation has nothing to do (replay-locks-the-earlier-claim in `inbox.ts`). With a snapshot from before
 *     another writer's commit, PostgreSQL raises a serialization failure and the transaction is retried.
 *   canceled-key-stays-canceled: A canceled key stays canceled, and its retention starts again at each step.
 *   other-inputs-are-never-changed: A call with a different input is never changed.
 */
import { assert } from '../../core/base/errors/assert.ts'
import type { Statement } from '../../core/db/connection.ts'
import type { Transaction } from '../../core/db/database.ts'
import {
  type Claim,
  hasLocked,
  idAndKind,
  lockKeyStatement,
  rowIdOf,
} from '../../core/transaction/inbox.ts'
import { inProgressError } from '../../core/transaction/key-wait.ts'
import {
  decryptResponse,
  hasSameInput,
  storedFingerprint,
} from '../../core/transaction/encrypted-records.ts'

/** What a compensation finds under the original call's key. */
export type CompensatedCall =
  /** The call committed this response, which may be a business error. */
  | { readonly kind: 'committed'; readonly status: number; readonly body: string }
  /** No call has committed, and none can from now on. */
  | { readonly kind: 'absent' }
  /** A call with a different input holds the key (other-inputs-are-never-changed). */
  | { readonly kind: 'other' }
  /** A compensation has finished. `isSameInput` is false if it had a different input. */
  | { readonly kind: 'compensated'; readonly isSameInput: boolean; readonly wasUndone: boolean }

/** Only a row without a response uses these statuses as markers. */
const UNDONE_STATUS = 410
const NOTHING_UNDONE_STATUS = 404

interface Row {
  readonly fingerprint: Uint8Array | null
  readonly status: number | null
  readonly response: string | null
}

const LOCK_SQL = `
  insert into hf.inbox as inbox (id, kind, state) values ($1, $2, 'cancelled')
  on conflict (id) do update set state = inbox.state
  returning fingerprint, status, response`

/**
 * Locks the original call's row, or inserts a tombstone if there is none (compensation-locks-the-key-first,
 * compensation-always-writes-the-row).
 *
 * @throws HF_IDEMPOTENCY_KEY_IN_PROGRESS if another transaction holds the key. Use `whenKeyIsFree`.
 */
export async function lockCompensated(tx: Transaction, claim: Claim): Promise<CompensatedCall> {
  const [lock] = await tx.queryAll([lockKeyStatement(claim)])
  if (!hasLocked(lock)) throw inProgressError(claim.id)
  const [row] = (await tx.query<Row>(LOCK_SQL, idAndKind(claim))).rows
  assert(row !== undefined, 'an upsert returns its row')
  const { fingerprint, status, response } = row
  if (status === null) return { kind: 'absent' }
  const isSame = hasSameInput(fingerprint ?? undefined, claim)
  if (response === null)
    return { kind: 'compensated', isSameInput: isSame, wasUndone: status === UNDONE_STATUS }
  // Without the key, this throws instead of reporting another input.
  const body = decryptResponse(claim, response)
  return isSame ? { kind: 'committed', status, body } : { kind: 'other' }
}

/** Builds the statement that cancels a locked key and keeps the response for a later undo. */
export function beginCompensationStatement(claim: Claim): Statement {
  return {
    text: `update hf.inbox set state = 'cancelled', created_at = clock_timestamp() where id = $1`,
    params: [rowIdOf(claim)],
  }
}

/** Builds the statement that cancels a locked key and records that nothing is left to undo. */
export function finishCompensationStatement(claim: Claim, wasUndone: boolean): Statement {
  return {
    text: `update hf.inbox set state = 'cancelled', created_at = clock_timestamp(),
             status = $3, response = null, fingerprint = $2
           where id = $1`,
    params: [
      rowIdOf(claim),
      storedFingerprint(claim),
      wasUndone ? UNDONE_STATUS : NOTHING_UNDONE_STATUS,
    ],
  }
}
