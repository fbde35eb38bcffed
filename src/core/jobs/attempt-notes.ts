/**
 * What a worker notes in the row of a job or a run about its attempts, apart from their outcomes. None of it is
 * written for work that succeeds at once.
 */
import type { Database } from '../db/database.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { outsideTransaction } from '../db/transaction-context.ts'
import { setErrorSql } from '../queue/error-pattern.ts'
import { GRACE_MS } from '../queue/function-runner.ts'
import type { Lease } from '../queue/kind.ts'
import { withShortLockWaits } from './lock-waits.ts'

/** A count in the column `context`, and the attempt that it has last counted. */
export interface AttemptCount {
  readonly attempt: number
  readonly count: number
}

/** The counts in the column `context`. */
export interface AttemptCounts {
  /** The interrupted attempts in a row (`queue/interruptions.ts`). */
  readonly interruptions?: AttemptCount
  /** How often the item has changed its key before an attempt (`current-key.ts`). */
  readonly keyChanges?: AttemptCount
}

/** Returns the assignment that stores a count. It contains only numbers, so it needs no parameters. */
export function setCountSql(name: keyof AttemptCounts, { attempt, count }: AttemptCount): string {
  return `context = context || '${JSON.stringify({ [name]: { attempt, count } })}'::jsonb`
}

/** Returns the interruptions in a row, given that the attempt before `attempt` was interrupted. */
export function countInterruption(stored: AttemptCount | undefined, attempt: number): AttemptCount {
  const interrupted = attempt - 1
  if (stored?.attempt === interrupted) return stored
  return { attempt: interrupted, count: stored?.attempt === interrupted - 1 ? stored.count + 1 : 1 }
}

/** Shows the error of an overdue function on its job, even if the job has been canceled. @throws HF_DB_* */
export async function noteOverdue(
  database: Database,
  { name, tenant, id, owner }: Lease,
  error: string,
): Promise<void> {
  const text = `
    update hf.job
    set ${setErrorSql('$5::text')},
      setback_at = now(),
      retrying_since = coalesce(retrying_since, now() - interval '${GRACE_MS} milliseconds')
    where (name, tenant, id) = ($1, $2, $3::uuid)
      and owner = $4`
  const params = [name, tenant, id, owner, error]
  // A timer calls this, in the async context of whatever has set the process's timer last.
  await outsideTransaction(() => queryByIndex(withShortLockWaits(database), { text, params }))
}
