/**
 * Runs a handler in its own transaction, at most once per idempotency key or event ID.
 *
 * Commands and event handlers both use this module. One transaction claims the key or ID, and writes
 * the handler's changes, the emitted events and the stored response. A duplicate runs no handler
 * code and gets the stored response.
 *
 * A command usually runs without a savepoint, and inserts its inbox row with COMMIT. A business
 * error then rolls back, which releases the key's lock, and a second transaction stores it. A request
 * that may be a duplicate of such a command first gives it time to do that. It then inserts its row
 * and runs the handler in a savepoint, as every serializable command does (ADR 0017).
 *
 * Invariants:
 *   claim-precedes-the-handler: The claim is the first statement, and the handler does not start until the claim has
 *     succeeded.
 *   business-error-is-stored: A business error rolls back the handler's writes. The response that reports it is stored,
 *     unless another request has taken the key since the rollback. Both then get that one's response.
 *   events-commit-with-the-handler: Events enter the outbox in the handler's transaction, so they exist if and only if
 *     it commits.
 *   exception-releases-the-claim: An exception rolls back everything, including the claim.
 *   one-invocation-per-transaction: A transaction runs exactly one handler invocation (ADR 0029).
 *   duplicates-wait-for-durability: A duplicate is reported as done only when the original is as durable as a new
 *     commit would be (replay-locks-the-earlier-claim in `core/transaction/inbox.ts`).
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { Deadline } from '../base/time/deadline.ts'
import type { Statement } from '../db/connection.ts'
import { type HandlerScope, openHandlerScope } from './handler-scope.ts'
import {
  type Claim,
  claimAll,
  claimKey,
  findRecord,
  findRecordWithTimeout,
  insertRecordStatement,
  lockClaims,
  lockKey,
  storeRefusal,
  storeResponseStatement,
} from './inbox.ts'
import { currentShareClaim } from '../db/connection-share.ts'
import type { Transaction, TransactionOptions } from '../db/database.ts'
import { whenVisible } from '../db/distribution.ts'
import { withTenantLabel } from './erased-responses.ts'
import { inProgressError, type KeyWait, lockTimeoutFor, whenKeyIsFree } from './key-wait.ts'
import { transact } from './own-client.ts'
import type { PendingEvent } from '../runtime/pending-event.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { type CommandResponse, toStoredResponse } from './stored-response.ts'

/** Holds the result of a handler invocation, ready to be committed. */
export interface HandlerResult {
  readonly status: number
  /**
   * The response body exactly as it will be sent, or `undefined` if it does not need to be stored.
   */
  readonly body: string | undefined
  readonly events: readonly PendingEvent[]
  /**
   * True if the handler returned a business error. Its writes and events are discarded, and only
   * the response is stored.
   */
  readonly isRefused: boolean
}

/** Configures one execution of a command handler. */
export interface ExecuteOptions extends KeyWait {
  /** If `undefined`, the command is not deduplicated and runs every time. */
  readonly claim: Claim | undefined
}

type CommandHandler = (tx: Transaction) => Promise<HandlerResult>

/** Runs a command's handler in one transaction, once per claim. */
export function executeCommand(
  runtime: Runtime,
  options: ExecuteOptions,
  handler: CommandHandler,
): Promise<CommandResponse> {
  const { database, work } = runtime
  const keyClaim = withTenantLabel(options.claim)
  let insertsFirst = work.db.isolation === 'serializable'
  let hasWaited = false
  const run = async (tx: Transaction): Promise<CommandResponse> => {
    if (keyClaim === undefined) return runWithoutKey(runtime, tx, handler)
    if (insertsFirst) return insertAndRun(runtime, tx, keyClaim, handler)
    const { record, isLocked } = await lockKey(tx, keyClaim)
    if (record !== undefined) return toStoredResponse(record, keyClaim)
    if (isLocked && !hasWaited) return runAndInsert(runtime, tx, keyClaim, handler)
    // If the lock is free again, the original has rolled back and may be about to store a business error.
    insertsFirst = isLocked
    hasWaited = true
    throw inProgressError(keyClaim.id)
  }
  const attempt = (timeoutMs: number): Promise<CommandResponse> =>
    database.transaction(buildTransactionOptions(runtime, timeoutMs), run)
  if (keyClaim === undefined) return attempt(options.timeoutMs)
  const response = whenKeyIsFree(runtime, keyClaim, options, attempt)
  return whenVisible(database, response, ({ isReplayed }) => isReplayed)
}

/** Runs the handler of a key that is locked and has no row. */
async function runAndInsert(
  runtime: Runtime,
  tx: Transaction,
  keyClaim: Claim,
  handler: CommandHandler,
): Promise<CommandResponse> {
  const result = await handler(tx)
  const stored =
    result.body === undefined ? undefined : { status: result.status, body: result.body }
  if (!result.isRefused) {
    const response = completeCommand(runtime, tx, result)
    tx.beforeCommit(insertRecordStatement(keyClaim, stored))
    return response
  }
  // The connection is kept, because the key is unlocked until the next transaction begins.
  await tx.restart()
  const isStored = await runClaim(() => storeRefusal(tx, keyClaim, stored), keyClaim.id)
  return isStored ? completeCommand(runtime, tx, result) : replay(tx, keyClaim)
}

/** Holds the key from before the handler until the commit, also after a business error. */
async function insertAndRun(
  runtime: Runtime,
  tx: Transaction,
  keyClaim: Claim,
  handler: CommandHandler,
): Promise<CommandResponse> {
  if (!(await claimKey(tx, keyClaim))) return replay(tx, keyClaim)
  const result = await runInSavepoint(tx, handler)
  const response = completeCommand(runtime, tx, result)
  const { status, body } = result
  if (body !== undefined) tx.beforeCommit(storeResponseStatement(keyClaim, { status, body }))
  return response
}

async function runWithoutKey(
  runtime: Runtime,
  tx: Transaction,
  handler: CommandHandler,
): Promise<CommandResponse> {
  // Only a commit confirms that what the handler has read is serializable.
  if (runtime.work.db.isolation === 'serializable')
    return completeCommand(runtime, tx, await runInSavepoint(tx, handler))
  const result = await handler(tx)
  if (result.isRefused) {
    await tx.restart()
    // The response reveals what the handler has read, so it needs a commit's quorum and position.
    tx.beforeCommit({ text: 'select 1', params: [] })
  }
  return completeCommand(runtime, tx, result)
}

/** Adds the handler's events to the commit (events-commit-with-the-handler), and returns its response. */
function completeCommand(
  runtime: Runtime,
  tx: Transaction,
  { status, body = '', events, isRefused }: HandlerResult,
): CommandResponse {
  if (!isRefused) runtime.outbox.writeWithCommit(runtime, tx, events)
  return { status, body, isReplayed: false }
}

/** Identifies the events of one handler invocation: one ID, or several for a batch subscription. */
export interface EventClaims {
  readonly scope: string
  readonly ids: readonly string[]
  readonly timeoutMs: number
  /**
   * True if the IDs have just been found unclaimed. The claim then travels with the handler's first statement.
   * If another delivery wins the race, the handler has started, but PostgreSQL skips all of its statements.
   */
  readonly areUnclaimed?: boolean
}

/**
 * Runs an event handler in one transaction. The handler gets the IDs that were not consumed before,
 * and is not called if there are none. Returns those IDs.
 */
export async function executeEventHandler(
  runtime: Runtime,
  { scope, ids, timeoutMs, areUnclaimed = false }: EventClaims,
  handler: (tx: Transaction, newIds: ReadonlySet<string>) => Promise<readonly PendingEvent[]>,
): Promise<ReadonlySet<string>> {
  const work = async (tx: Transaction): Promise<ReadonlySet<string>> => {
    if (areUnclaimed) tx.deferAll(ids.map((id) => insertRecordStatement({ scope, id })))
    const claimed = areUnclaimed
      ? new Set(ids)
      : await whenVisible(
          runtime.database,
          runClaim(() => claimAll(tx, scope, ids), scope),
          ({ size }) => size < ids.length,
        )
    if (claimed.size === 0) {
      tx.beforeCommit(lockClaims(scope, ids))
      return claimed
    }
    runtime.outbox.writeWithCommit(runtime, tx, await handler(tx, claimed))
    return claimed
  }
  const deadline = Deadline.in(runtime.world.clock, timeoutMs)
  try {
    return await transact(runtime, buildTransactionOptions(runtime, timeoutMs), work)
  } catch (error) {
    const hasLostRace = isHoldfastError(error) && Object(error.data).constraint === 'inbox_pkey'
    if (!areUnclaimed || !hasLostRace) throw error
    return executeEventHandler(runtime, { scope, ids, timeoutMs: deadline.remainingMs() }, handler)
  }
}

/**
 * Runs background work in one transaction, and writes the events that it emits (events-commit-with-the-handler).
 * Nothing is claimed in the inbox, so `work` must begin with a statement that prevents it from running twice.
 */
export function executeTransaction<T>(
  runtime: Runtime,
  timeoutMs: number,
  work: (tx: Transaction, context: HandlerScope['context']) => Promise<T>,
  {
    storeReceipts,
    ...options
  }: Pick<TransactionOptions, 'connectTimeoutMs'> & {
    /** Returns the statements that keep the receipts of the transaction's events. */
    readonly storeReceipts?: (receipts: readonly string[]) => readonly Statement[]
  } = {},
): Promise<T> {
  return transact(
    runtime,
    { ...buildTransactionOptions(runtime, timeoutMs), ...options },
    async (tx) => {
      const scope = openHandlerScope(runtime, tx)
      const value = await work(tx, scope.context)
      const emitted = await scope.collect()
      const { events = emitted, receipts = [] } =
        runtime.work.receipts?.issue(runtime.world, emitted) ?? {}
      if (receipts.length > 0 && storeReceipts)
        for (const statement of storeReceipts(receipts)) tx.beforeCommit(statement)
      runtime.outbox.writeWithCommit(runtime, tx, events)
      return value
    },
  )
}

function buildTransactionOptions(
  { work }: Runtime,
  timeoutMs: number,
): TransactionOptions & { readonly lockTimeoutMs: number } {
  const { isolation = 'read committed' } = work.db
  return {
    timeoutMs,
    isolation,
    lockTimeoutMs: lockTimeoutFor(timeoutMs),
    share: currentShareClaim(),
  }
}

/**
 * Reports a lock timeout during the claim as a duplicate in progress. Lock timeouts in the handler
 * are not converted.
 */
async function runClaim<T>(insertClaim: () => Promise<T>, id: string): Promise<T> {
  try {
    return await insertClaim()
  } catch (error) {
    throw isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT') ? inProgressError(id, error) : error
  }
}

/**
 * Returns the stored response of an earlier run, if any, so that the caller can skip the prepare
 * step.
 */
export async function findStoredResponse(
  runtime: Runtime,
  keyClaim: Claim,
  timeoutMs: number,
): Promise<CommandResponse | undefined> {
  const options = buildTransactionOptions(runtime, timeoutMs)
  const { database } = runtime
  const read = findRecordWithTimeout(database, keyClaim, options)
  const record = await whenVisible(database, read, Boolean)
  return record === undefined ? undefined : toStoredResponse(record, keyClaim)
}

/** Returns true if a request with this key has committed, whatever its input was. */
export async function isKeyUsed(
  runtime: Runtime,
  keyClaim: Claim,
  timeoutMs: number,
): Promise<boolean> {
  const options = buildTransactionOptions(runtime, timeoutMs)
  return (await findRecordWithTimeout(runtime.database, keyClaim, options)) !== undefined
}

async function replay(tx: Transaction, keyClaim: Claim): Promise<CommandResponse> {
  const record = await findRecord(tx, keyClaim)
  if (record === undefined) throw inProgressError(keyClaim.id)
  return toStoredResponse(record, keyClaim)
}

async function runInSavepoint(tx: Transaction, handler: CommandHandler): Promise<HandlerResult> {
  return tx.savepoint(async () => {
    const result = await handler(tx)
    return { keep: !result.isRefused, value: result }
  })
}
