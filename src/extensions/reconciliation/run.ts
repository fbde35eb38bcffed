/**
 * One run of a reconciliation: compare, judge, repair, and store the result.
 *
 * A run is the prepare phase of a leader's round. If the leader is replaced, its successor starts
 * the run again. That is safe because reads have no effect and repairs keep their keys.
 *
 * Invariant:
 *   excessive-drift-stops-repairs: A run that finds more drift than the limit calls no repair.
 */
import type { ServiceContext } from '../../services/context/service-context.ts'
import { DIFFERENCES_MAX, type Reconciliation } from './declarations/reconciliation.ts'
import {
  type Leader,
  leaderOperation,
  type LeaderPrepareContext,
} from '../leaders/declarations/leader.ts'
import { currentContext } from '../../core/telemetry/context.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { ComparisonCalls } from './calls.ts'
import { compare, type Mismatch } from './compare.ts'
import { defaultDriftLimit, isDue, judge, planFollowUp, toDifference } from './judge.ts'
import { describeError, repair, type RepairContext } from './repair.ts'
import { openSide } from './sides.ts'
import {
  type Progress,
  readDifferences,
  readProgress,
  recordFirstAttempt,
  type Result,
  saveResult,
  type StoredDifference,
} from './store.ts'

type Round = LeaderPrepareContext<undefined>

/** Returns a reconciliation's leader with its prepare phase, and any other leader unchanged. */
export function withReconciliationHandler(leader: Leader, serviceContext: ServiceContext): Leader {
  const { reconciliation } = leader
  if (reconciliation === undefined) return leader
  const { service, world, database } = serviceContext
  const { name } = reconciliation
  const onError = (error: unknown): void =>
    reportError(serviceContext, leaderOperation(service.name, leader.name), error, {
      traceId: currentContext()?.trace.traceId,
    })
  const prepare = async (round: Round): Promise<void> => {
    using calls = new ComparisonCalls(round.call, world.timers, reconciliation)
    const progress = await readProgress(database, name)
    if (!isDue(reconciliation, progress)) return
    if (progress.finishedAt === null) await recordFirstAttempt(database, name)
    const stored = await readDifferences(database, name, DIFFERENCES_MAX)
    const request = progress.request ?? progress.followUp ?? {}
    const context = { reconciliation, calls, request, onError }
    // A failure is stored, because the leader would otherwise repeat the whole scan at once.
    const result = await run(context, progress, stored).catch((error: unknown): Result => {
      round.signal.throwIfAborted()
      onError(error)
      // The next attempt keeps an operator's options, so that a dry run stays one.
      const followUp = request.dryRun === true ? request : null
      return { outcome: 'failed', detail: describeError(error), followUp }
    })
    await saveResult(database, round.lease, { name, request: progress.request }, result)
    report(round, reconciliation, result)
  }
  return { ...leader, handler: { ...leader.handler, prepare } }
}

async function run(
  context: RepairContext,
  progress: Progress,
  stored: readonly StoredDifference[],
): Promise<Result> {
  const { reconciliation, calls, request } = context
  const { now } = progress
  const { expected, actual, graceMs, ignore } = reconciliation
  const isIgnored = (mismatch: Mismatch): boolean => {
    const difference = toDifference(mismatch)
    return difference !== undefined && ignore?.(difference) === true
  }
  const sides = [openSide(expected, calls, now), openSide(actual, calls, now)] as const
  const { records, mismatches } = await compare(...sides, isIgnored)
  if (mismatches === undefined) {
    const detail = `more than ${DIFFERENCES_MAX} records differ. Check that both sides select the same records and format their values alike. If this much work is in flight, leave recent records out on both sides`
    return { outcome: 'stopped', detail, records }
  }
  const judged = judge(mismatches, stored, { startedAt: now, graceMs })
  const drift = countDrift(judged)
  const limit = request.maxDrift ?? reconciliation.maxDrift ?? defaultDriftLimit(records)
  if (drift > limit) {
    const detail = `${drift} records have drifted, and the limit is ${limit}, so none was repaired. If the drift is real, run: holdfast reconcile run ${reconciliation.name} --max-drift ${drift}`
    return { outcome: 'stopped', detail, records, differences: judged }
  }
  const differences: StoredDifference[] = []
  for (const each of judged) differences.push(await repair(context, each))
  const repairs = differences.filter(({ state }) => state === 'repaired').length
  const followUp = planFollowUp(progress, differences)
  return { outcome: 'completed', records, repairs, differences, followUp }
}

function countDrift(differences: readonly StoredDifference[]): number {
  return differences.filter(({ state }) => state !== 'suspected').length
}

/** Logs counts only, because keys and values can be personal data. */
function report({ log }: Round, { name }: Reconciliation, result: Result): void {
  const { outcome, detail, records, repairs, differences = [] } = result
  const drift = countDrift(differences)
  if (outcome === 'stopped') log.error('reconciliation stopped', { reconciliation: name, detail })
  else if (drift > 0)
    log.warn('reconciliation found drift', { reconciliation: name, records, drift, repairs })
}
