/**
 * The rule of `queue/unanswered.ts` for a row of `hf.job` that is not a run.
 *
 * Invariants:
 *   checkpoints-restart-key-retention: A new checkpoint restarts the retention of the key, because no attempt repeats
 *     the work before it. It settles nothing, because an earlier attempt may have got further.
 *   unknown-jobs-are-parked-not-canceled: If the application or a run cancels a job that waits to repeat an unanswered
 *     attempt, the job is parked. Its caller would take a cancellation for proof that nothing has happened.
 */
import { epochMs } from '../db/sql-times.ts'
import type { Job } from '../model/jobs/job.ts'
import { totalDelayMs } from '../model/retry-policy.ts'
import { setErrorSql } from '../queue/error-pattern.ts'
import { IS_OUTCOME_UNKNOWN_SQL } from '../queue/transitions.ts'
import { CONCLUSIVE_CODES, KEY_RETENTION_MS, KEY_RETENTION_RATIO } from '../queue/unanswered.ts'
import { HAS_PROPOSAL_SQL } from './proposals.ts'
import { RELEASE_KEY_SQL } from './unique-keys.ts'
import { STARTED_AT_SQL } from './columns.ts'

/** The SQL for `unansweredSinceOf`, but no earlier than the last new checkpoint. */
export const UNANSWERED_SINCE_SQL: string = `(case when attempt_history is not null and run_id is null then (
  select min(greatest(since_ms, (context->>'checkpointAtMs')::float8))
  from (
    select
      place >= coalesce(max(place) filter (where record->'unansweredSinceMs' is not null) over (), 0) as is_current,
      case
        when record->'unansweredSinceMs' is not null then (record->>'unansweredSinceMs')::float8
        when record->>'code' not in ('${CONCLUSIVE_CODES.join("', '")}')
          then (record->>'startedAtMs')::float8
      end as since_ms
    from jsonb_array_elements(attempt_history) with ordinality as history(record, place)
  ) as attempts
  where is_current
    and since_ms is not null
) end)`

/** True for a job that has not completed, and of which an attempt that has ended may have taken effect. */
export const HAS_UNKNOWN_OUTCOME_SQL: string = `(status <> 'completed'
  and (${IS_OUTCOME_UNKNOWN_SQL} or ${UNANSWERED_SINCE_SQL} is not null))`

/** True if another attempt could come too late for the key. The worker decides again, by the current declaration. */
export const HAS_KEY_EXPIRED_SQL: string = `(${UNANSWERED_SINCE_SQL}
  + coalesce((attempt_history -> -1 ->> 'keyRetentionMs')::float8, ${KEY_RETENTION_MS}) * ${KEY_RETENTION_RATIO}
  <= ${epochMs('now()')}) is true`

/** The assignment that settles all attempts so far. */
export const SETTLE_SQL = `attempt_history = jsonb_set(attempt_history, '{-1,unansweredSinceMs}', 'null')`

/** Returns the assignment for `restartRetention`, which applies if the operator has allowed a duplicate. */
export function restartRetentionSql(isAllowed: boolean): string {
  return `attempt_history = case
    when ${isAllowed} and (${HAS_KEY_EXPIRED_SQL} or ${IS_OUTCOME_UNKNOWN_SQL} and ${UNANSWERED_SINCE_SQL} is not null)
      then jsonb_set(attempt_history, '{-1,unansweredSinceMs}', to_jsonb(${epochMs('now()')}))
    else attempt_history
  end`
}

/** Says why a job is parked instead of canceled. */
export const CANCELED_UNANSWERED: string =
  'it was canceled and does not run again, but an inconclusive attempt may have taken effect. ' +
  'Find out what has happened'

/** True for a job that a cancellation parks (unknown-jobs-are-parked-not-canceled). */
export const AWAITS_REPETITION_SQL: string = `(status in ('scheduled', 'ready', 'blocked', 'parked')
  and not ${IS_OUTCOME_UNKNOWN_SQL}
  and not ${HAS_PROPOSAL_SQL}
  and final_error is null
  and ${UNANSWERED_SINCE_SQL} is not null)`

/** The assignments that park such a job. */
export const PARK_UNWANTED_SQL: string = `status = 'parked', wake_at = null, setback_at = now(),
  ${setErrorSql(`'HF_OUTCOME_UNKNOWN: ${CANCELED_UNANSWERED}'`)}, error_code = 'HF_OUTCOME_UNKNOWN',
  ${RELEASE_KEY_SQL}`

/** Returns a warning if the `retry` of a job or a workflow asks for attempts that the default retention rules out. */
export function describeLateRetries({
  name,
  workflow,
  retry,
  keyRetentionMs,
  schedule,
}: Job): string | undefined {
  const retryingMs = Math.min(totalDelayMs(retry), retry.maxDurationMs)
  if (keyRetentionMs !== undefined || schedule !== undefined || retryingMs <= KEY_RETENTION_MS)
    return undefined
  return (
    `The \`retry\` of '${workflow ?? name}' lasts longer than a day, but a provider may forget an idempotency key by ` +
    "then, so such work is parked instead. If a later repetition is safe, say so, as in `keyRetention: '7d'`"
  )
}

/**
 * Returns the condition for a job whose only attempt may have taken effect or may still do so. Only an operator cancels
 * it, because the application or its run would refund it then. `isSingle` is the SQL for `maxAttempts: 1`.
 */
export const mayTakeEffectSql = (isSingle: string): string => `(${IS_OUTCOME_UNKNOWN_SQL}
  or ${HAS_PROPOSAL_SQL}
  or ${isSingle} and status in ('ready', 'running') and ${STARTED_AT_SQL} is not null and final_error is null)`
