/**
 * Refuses an operator's result for a step at once, if this process has the workflow's code. Otherwise the worker that
 * replays the run checks it, and parks the run until the result has been corrected.
 */
import { usageError } from '../../base/errors/error.ts'
import type { Database } from '../../db/database.ts'
import type { OperationTarget } from '../operation.ts'
import type { RunName } from './run-refusals.ts'
import { receive } from '../../workflows/received-values.ts'
import { replayStoredRun } from '../../workflows/releases.ts'
import type { Assumption } from '../repairs/repair-request.ts'
import { hasEnded } from '../../workflows/states.ts'
import { givenValue } from '../../workflows/value-schemas.ts'
import { describeProblem } from '../../workflows/values.ts'

/** Leaves every other mistake in the assumption to the repair. @throws HF_USAGE (effect none); HF_DB_* */
export async function assertResultFits(
  database: Database,
  { work, keyring }: Pick<OperationTarget, 'work' | 'keyring'>,
  run: RunName,
  { outcome, result, step }: Assumption,
): Promise<void> {
  const replayed =
    result === undefined ? undefined : await replayStoredRun(database, work, run, keyring)
  if (result === undefined || replayed === undefined) return
  const { journal, replay } = replayed
  const [failing, other] = journal.failing
  const cause = other === undefined ? (failing?.entry.name ?? journal.failure?.step) : undefined
  const entry = journal.get(step ?? cause ?? '')
  const request = entry && replay.requests.get(entry.name)
  if (entry === undefined || request === undefined) return
  // Nothing receives the result of a compensation.
  if (outcome === 'succeeded' && entry.undo !== undefined && !hasEnded(entry.undo)) return
  try {
    const stored = givenValue(request, result)
    if (stored !== undefined) await receive(stored, undefined)
  } catch (error) {
    throw usageError(`step '${entry.name}': ${describeProblem(error)}`)
  }
}
