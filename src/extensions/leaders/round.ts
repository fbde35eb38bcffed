/**
 * One round of a leader: read the progress, run the prepare phase, and commit a fenced transaction.
 *
 * Invariants:
 *   round-commits-behind-its-fence: The fence is the first statement of the transaction. The handler's rows, its events
 *     and the cursor commit together or not at all.
 *   round-commits-once: Each round number commits once. The fence alone does not ensure this, because a commit whose
 *     outcome is unknown can complete after the same leader has read the cursor again.
 *   round-keys-are-stable: Every attempt at a round number generates the same idempotency keys, in any instance.
 */
import type { ServiceContext } from '../../services/context/service-context.ts'
import { fenceStatement } from '../../core/db/leases/fence.ts'
import { startBackgroundOperation } from '../../core/runtime/background/background-operation.ts'
import { isCausedByAbort, leaseLostError, type Term } from './election.ts'
import { findDatabaseError } from '../../core/db/sqlstate.ts'
import type { Transaction } from '../../core/db/database.ts'
import { whenVisible } from '../../core/db/distribution.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { executeTransaction } from '../../core/transaction/idempotent-transaction.ts'
import { type Leader, leaderOperation } from './declarations/leader.ts'
import { unwrapOverride } from '../../core/runtime/active-overrides.ts'
import type { CallFactory } from '../../calls/client/client.ts'
import { createPrepareContext } from '../../core/transaction/prepare-context.ts'
import { HeldCalls } from '../../calls/client/held-calls.ts'
import { errorTypeOf } from '../../core/telemetry/tracer.ts'
import { Deadline } from '../../core/base/time/deadline.ts'
import { withDeadline } from '../../core/base/world/wait.ts'
import { claimRound, parseCursor, type Progress, readProgress, saveCursor } from './progress.ts'
import { restrictCalls } from './restrict-calls.ts'

/** What every round of a leader needs. */
export interface RoundDependencies {
  readonly serviceContext: ServiceContext
  readonly calls: CallFactory
  readonly leader: Leader
}

/** Runs one round. A failure is reported as telemetry and never thrown. */
export async function runRound(
  dependencies: RoundDependencies,
  term: Term,
): Promise<'committed' | 'failed' | 'fenced'> {
  const { serviceContext, leader } = dependencies
  const { service, database } = serviceContext
  const operation = startBackgroundOperation(serviceContext, {
    kind: 'leaders',
    operation: leaderOperation(service.name, leader.name),
    spanName: `leader ${leader.name}`,
    deadline: undefined,
    lease: term.lease,
  })
  const report = (error: unknown): void => operation.report(error)
  try {
    await operation.run(async () => {
      const progress = await whenVisible(database, readProgress(database, leader))
      const prepared = await prepare(dependencies, term, { progress, onTimeout: report })
      if (!term.isHeld()) term.signal.throwIfAborted()
      await commit(dependencies, term, { progress, prepared })
    })
    operation.end()
    return 'committed'
  } catch (thrown) {
    const error = findDatabaseError(thrown) ?? unwrapOverride(thrown)
    operation.end(errorTypeOf(error))
    if (!isCausedByAbort(error, term.signal)) report(error)
    return isHoldfastError(error, 'HF_LEASE_LOST') ? 'fenced' : 'failed'
  }
}

async function prepare(
  { serviceContext, calls, leader }: RoundDependencies,
  term: Term,
  {
    progress,
    onTimeout,
  }: { readonly progress: Progress; readonly onTimeout: (error: Error) => void },
): Promise<unknown> {
  if (leader.handler.prepare === undefined) return undefined
  const { service, world } = serviceContext
  const subject = { cursor: await parseCursor(leader, progress), lease: term.lease }
  if (!term.isHeld() || term.signal.aborted) throw term.signal.reason
  const resign = (): Error => {
    const error = leaseLostError(leader.name, `a prepare phase exceeded ${leader.timeoutMs} ms`)
    onTimeout(error)
    term.resign(error)
    return error
  }
  const timed = withDeadline(world.timers, leader.timeoutMs, resign, term.signal)
  const claim = { scope: leaderOperation(service.name, leader.name), id: progress.round }
  const call = restrictCalls(calls.bind(timed, undefined, claim, new HeldCalls()), leader, term)
  const deadline = Deadline.in(world.clock, leader.timeoutMs)
  const context = createPrepareContext(subject, call, timed, { runtime: serviceContext, deadline })
  try {
    // The handler was declared for this cursor schema.
    return await leader.handler.prepare(context as never)
  } finally {
    timed.release()
  }
}

async function commit(
  { serviceContext, leader }: RoundDependencies,
  { lease }: Term,
  { progress, prepared }: { readonly progress: Progress; readonly prepared: unknown },
): Promise<void> {
  const begin = async (tx: Transaction): Promise<void> => {
    const results = await tx.queryAll([fenceStatement(lease), claimRound(lease, progress)])
    if (results.at(-1)?.rowCount === 1) return
    throw new HoldfastError('HF_DB_CONFLICT', {
      detail: `leader '${leader.name}': an earlier attempt committed this round in the meantime`,
    })
  }
  // The cursor is parsed again, because the prepare phase may have modified its copy.
  const cursor = await parseCursor(leader, progress)
  await executeTransaction(serviceContext, leader.ttlMs, async (tx, context) => {
    await begin(tx)
    const round = {
      ...context,
      lease,
      cursor: copyForAttempt(cursor),
      prepared: copyForAttempt(prepared),
    }
    // The handler was declared for this cursor schema, contract and database.
    const next = await leader.handler.run(round as never)
    if (next !== undefined) tx.beforeCommit(await saveCursor(leader, next))
  })
}
