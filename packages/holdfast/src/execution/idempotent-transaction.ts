/**
 * Runs a handler in its own transaction, at most once per idempotency key or event ID.
 *
 * Commands and event handlers both end here. One transaction holds, in this order, the inbox row, the
 * handler's writes, the emitted events and the stored response. A duplicate runs no handler code and gets
 * the stored response.
 *
 * Invariants:
 *   O1. The claim is the first statement, and the handler does not start until the claim has succeeded.
 *   O2. A business error rolls back the handler's writes. The response that reports it is stored.
 *   O3. Events enter the outbox in the handler's transaction, so they exist if and only if it commits.
 *   O4. An exception rolls back everything, including the claim.
 *   O5. A transaction runs exactly one handler invocation (ADR 0029).
 *   O6. A duplicate is reported as done only when the original is as durable as a new commit would be
 *       (I4 in `execution/inbox.ts`).
 */
import { HoldfastError, isHoldfastError } from '../errors/index.ts'
import type { SqlExecutor } from '../model/index.ts'
import {
  type Claim,
  type Prior,
  claim,
  claimAll,
  keptReply,
  lockClaims,
  prior,
  priorWithin,
} from './inbox.ts'
import type { Transaction, TransactionOptions } from '../db/index.ts'
import { isOneInput } from './fingerprint.ts'
import { type Emission, prepare } from '../outbox/index.ts'
import type { Site } from '../context/index.ts'

/** What a handler's run left to be committed. */
export interface Effect {
  readonly status: number
  /** The body of the answer, exactly as it will be sent; `undefined` if nobody will read it again. */
  readonly reply: string | undefined
  readonly emissions: readonly Emission[]
  /** True if the handler said no: then nothing it wrote or emitted is kept, only the reply. */
  readonly isRefused: boolean
}

/** What came of it: the reply, and whether it was there before. */
export interface Answer {
  readonly status: number
  readonly reply: string
  readonly isReplayed: boolean
}

/** The share of the time that may pass waiting for one lock: the rest is there to say that it did. */
const LOCK_SHARE = 0.8

/** The longest wait for one lock, in ms: longer, and a session is better used by somebody else. */
const LOCK_MS_MAX = 5_000

/** What a handler is run with. */
export interface Terms {
  /** `undefined`: not claimed, runs every time. */
  readonly claim: Claim | undefined
  readonly timeoutMs: number
}

/** Runs a command's handler in one transaction, once per claim. */
export async function once(
  site: Site,
  { claim: wanted, timeoutMs }: Terms,
  handler: (tx: SqlExecutor) => Promise<Effect>,
): Promise<Answer> {
  const done = await site.database.transaction(boundsOf(site, timeoutMs), async (tx) => {
    if (wanted !== undefined && !(await claiming(() => claim(tx, wanted), wanted.id))) {
      return { answer: await replay(tx, wanted), flushed: undefined }
    }
    const effect = await undoneIfRefused(tx, handler)
    const flushed = effect.isRefused ? undefined : prepare(site, effect.emissions)
    if (flushed?.statement !== undefined) tx.beforeCommit(flushed.statement)
    const { status, reply } = effect
    if (wanted !== undefined && reply !== undefined)
      tx.beforeCommit(keptReply(wanted, { status, reply }))
    return { answer: { status, reply: reply ?? '', isReplayed: false }, flushed }
  })
  done.flushed?.committed()
  return done.answer
}

/** The events of one handler invocation: one ID, or several for a batch subscription. */
export interface EventClaims {
  readonly scope: string
  readonly ids: readonly string[]
  readonly timeoutMs: number
}

/**
 * Runs an event handler in one transaction. The handler gets the IDs that were not consumed before, and is
 * not called if there are none. Returns those IDs.
 */
export async function onceForEvents(
  site: Site,
  { scope, ids, timeoutMs }: EventClaims,
  handler: (tx: SqlExecutor, newIds: ReadonlySet<string>) => Promise<readonly Emission[]>,
): Promise<ReadonlySet<string>> {
  const { newIds, outgoing } = await site.database.transaction(
    boundsOf(site, timeoutMs),
    async (tx) => {
      const claimed = await claiming(() => claimAll(tx, scope, ids), scope)
      if (claimed.size === 0) {
        tx.beforeCommit(lockClaims(scope, ids))
        return { newIds: claimed, outgoing: undefined }
      }
      const prepared = prepare(site, await handler(tx, claimed))
      if (prepared.statement !== undefined) tx.beforeCommit(prepared.statement)
      return { newIds: claimed, outgoing: prepared }
    },
  )
  outgoing?.committed()
  return newIds
}

function boundsOf(
  { service }: Site,
  timeoutMs: number,
): TransactionOptions & { readonly lockTimeoutMs: number } {
  const { isolation = 'read committed' } = service.db
  return { timeoutMs, isolation, lockTimeoutMs: Math.min(LOCK_MS_MAX, timeoutMs * LOCK_SHARE) }
}

/** Claims, and says so if another request holds the claim. A lock that the handler waits for is its own. */
async function claiming<T>(claims: () => Promise<T>, id: string): Promise<T> {
  try {
    return await claims()
  } catch (error) {
    throw isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT') ? busy(id, error) : error
  }
}

/** The reply of an earlier run, if there is one: lets the caller skip what comes before the transaction. */
export async function repliedBefore(
  site: Site,
  wanted: Claim,
  timeoutMs: number,
): Promise<Answer | undefined> {
  const found = await priorWithin(site.database, wanted, boundsOf(site, timeoutMs))
  return found === undefined ? undefined : answerOf(found, wanted)
}

async function replay(tx: Transaction, wanted: Claim): Promise<Answer> {
  const found = await prior(tx, wanted)
  // The winner's row was there when we lost, and rows are only removed when they are long expired.
  if (found === undefined) throw busy(wanted.id, undefined)
  return answerOf(found, wanted)
}

function answerOf(found: Prior, wanted: Claim): Answer {
  if (!isOneInput(found.fingerprint, wanted.fingerprint)) {
    throw new HoldfastError('HF_KEY_REUSED', {
      detail: `the key '${wanted.id}' belongs to a request with another input`,
    })
  }
  if (found.state !== 'done') {
    throw new HoldfastError('HF_KEY_CANCELLED', {
      detail: `the key '${wanted.id}' is ${found.state}`,
    })
  }
  return { status: found.status ?? 200, reply: found.reply ?? '', isReplayed: true }
}

async function undoneIfRefused(
  tx: Transaction,
  handler: (tx: Transaction) => Promise<Effect>,
): Promise<Effect> {
  return tx.savepoint(async () => {
    const effect = await handler(tx)
    return { keep: !effect.isRefused, value: effect }
  })
}

function busy(id: string, cause: unknown): HoldfastError {
  return new HoldfastError('HF_KEY_BUSY', {
    detail: `another request with the key '${id}' has not finished yet`,
    retryAfterMs: 1_000,
    cause,
  })
}
