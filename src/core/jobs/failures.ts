/**
 * Defines which work has failed, for the console, the metrics and the alerts (ADR 0129).
 *
 * A business rejection is not a failure: `abort`, a cancellation and a declared error end a run as its author has
 * intended. The SQL refers to a row of `hf.job`, and a job's checkpoint is never parsed.
 */
import type { WorkflowFailure } from '../model/workflows/workflow-client.ts'

const FAILURE_REASONS: readonly WorkflowFailure['reason'][] = ['failed', 'timeout']

/** True if a run that has ended for this reason has failed, and false if it was rejected. */
export const isFailureReason = (reason: WorkflowFailure['reason']): boolean =>
  FAILURE_REASONS.includes(reason)

/**
 * The `error_code` of a rejected run, which keeps it out of the index `job_error`. That index cannot read the reason,
 * because each step would then write to all indexes. Version 0.2 has not stored this code.
 */
export const REJECTED_CODE = 'rejected'

/** True for a job or a run that has ended with a failure, whether or not it was compensated. */
export const HAS_FAILED_SQL: string = `(case
  when status = 'completed' and error is not null
    then coalesce(checkpoint->'failure'->>'reason' in ('${FAILURE_REASONS.join("', '")}'), true)
  else status = 'failed'
end)`

/** True for a run that has ended with an error, unless that was a failure after which nothing had to be undone. */
export const IS_COMPENSATED_SQL = `(case
  when status = 'completed' and error is not null
    then (checkpoint->>'hasUndone' = 'false' and checkpoint->'failure'->>'reason' in ('failed', 'refused')) is not true
  else false
end)`

/** The states of work that has an error. Work that is `retrying` has not failed yet. */
export const ERROR_STATES = ['failed', 'parked', 'retrying'] as const

/** One of `ERROR_STATES`. */
export type ErrorState = (typeof ERROR_STATES)[number]

/** The `ErrorState` of a row in the index `job_error`, and the second column of that index. */
export const ERROR_STATE_SQL = `(case
  when expires_at is not null then 'failed'
  when status = 'parked' then 'parked'
  else 'retrying'
end)`

/** The third column of the index. Among rows with one state and retention, it is the order of their latest errors. */
export const ERROR_ORDER_SQL = 'coalesce(expires_at, setback_at, enqueued_at)'

/**
 * True if an operator has dismissed the failure with which a row has ended. Work that runs again gets another expiry,
 * so its next failure counts, and no statement of this or an earlier version has to remove the mark.
 */
export const IS_DISMISSED_SQL = 'dismissed_until = expires_at'

/** The condition of the index. It leaves out what an operator has retried or dismissed, and steps that only poll. */
export const IN_ERROR_INDEX: string = `(case
  when ${IS_DISMISSED_SQL} then false
  when error is null then status = 'failed'
  when expires_at is not null then status <> 'canceled' and error_code is distinct from '${REJECTED_CODE}'
  else status = 'parked' or retrying_since is not null and (failures > 0 or error_code is not null)
end)`

/** True for unfinished work whose latest attempt has failed. The index `job_error` finds these rows. */
export const IS_RETRYING_SQL: string = `(${ERROR_STATE_SQL} = 'retrying' and ${IN_ERROR_INDEX})`

/** True for a failure that nobody has canceled or erased, and that no repair of its parent is about to run again. */
const IS_OPEN_FAILURE = `cancel_reason is null
    and context->'isErased' is null
    and context->'repair' is null
    and ${HAS_FAILED_SQL}`

/**
 * True for a failure that nobody has dealt with, so that its retention has not begun (`expiry.ts`). The failure of a
 * child is left to its parent. `hf.is_job_needed` has the same condition for runs.
 */
export const AWAITS_DECISION_SQL: string = `(case
  when expires_at is null or parent is not null or not ${IN_ERROR_INDEX} then false
  else context->'isHandled' is null and ${IS_OPEN_FAILURE}
end)`

/** True for a finished row that must stay although its `expires_at` has passed. */
export const IS_NEEDED_SQL: string = `(${AWAITS_DECISION_SQL} or hf.is_job_needed(parent) is true)`

/** True for a row that is no longer retained, even if no purge has deleted it yet. */
export const IS_EXPIRED_SQL: string = `(case when expires_at <= now() then not ${IS_NEEDED_SQL} else false end)`

/** True for a row in the index that still needs attention. */
export const IS_UNRESOLVED_SQL: string = `(case
  when expires_at is null then not is_canceled
  else not ${IS_EXPIRED_SQL} and ${IS_OPEN_FAILURE}
end)`

/** True for work that has ended with a failure that still needs attention. */
export const CAN_DISMISS_SQL: string = `(expires_at is not null and ${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL})`

/** How far the purge postpones the expiry of a failure that awaits a decision: 100 years. */
export const POSTPONEMENT_MS: number = 36_500 * 86_400_000

/** Only a postponed expiry is later than this, because no retention is longer than a year. */
const POSTPONED_FROM = `now() + interval '50 years'`

/** Selects rows with errors in the order of the index. The arguments are SQL expressions. */
export const scanErrors = (
  name: string,
  state: string,
  limit: string | number,
  { order = 'desc', condition = 'true' }: { order?: 'asc' | 'desc'; condition?: string } = {},
): string => `
  select *
  from hf.job
  where name = ${name}
    and ${ERROR_STATE_SQL} = ${state}
    and ${IN_ERROR_INDEX}
    and ${condition}
  order by ${ERROR_ORDER_SQL} ${order}, id ${order}
  limit ${limit}`

/**
 * Selects the rows with the latest errors, or with `asc` the oldest. The arguments are SQL expressions. Apply
 * `IS_UNRESOLVED_SQL` to the result, so that `limit` bounds the rows that are read.
 *
 * Postponed failures are the oldest, but come last in the index, so they have their own scan.
 */
export function selectErrors(
  name: string,
  state: string,
  limit: string | number,
  { order = 'desc' }: { order?: 'asc' | 'desc' } = {},
): string {
  const scan = (comparison: '<' | '>='): string => {
    const condition = `${ERROR_ORDER_SQL} ${comparison} ${POSTPONED_FROM}`
    return `(${scanErrors(name, state, limit, { order, condition })})`
  }
  const scans = order === 'desc' ? [scan('<'), scan('>=')] : [scan('>='), scan('<')]
  return `${scans.join(' union all ')} limit ${limit}`
}
