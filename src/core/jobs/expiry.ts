/**
 * Moves the expiry of finished jobs and runs. The SQL consists of assignments to a row of `hf.job`.
 *
 * Work gets its `expires_at` when it ends, however it has ended. If the purge then finds a failure that awaits a
 * decision, it postpones that expiry by a century. It therefore reads each such failure once, and no idle worker wakes
 * up for it. Until then, `IS_EXPIRED_SQL` keeps the row visible.
 *
 * Invariants:
 *   failures-await-a-decision: A failure stays until it is retried, dismissed, canceled, erased or deleted, or until
 *     its `onFailed` has committed. Its retention begins then. A run keeps its children and its journal meanwhile.
 *   moved-expiry-keeps-the-end: `retention_ms` moves with `expires_at`, so `ENDED_AT_SQL` stays the same. The context
 *     keeps the retention that the work had before, for a decision or a retry.
 *
 * Rejected alternative: leaving the expiry in the past. The purge would need another index to skip those rows, and a
 * worker of version 0.4 would delete them all.
 */
import { AWAITS_DECISION_SQL, IS_DISMISSED_SQL, POSTPONEMENT_MS } from './failures.ts'
import { ENDED_AT_SQL } from './columns.ts'
import { SUPERSEDED_MARK_SQL } from './superseded.ts'

const DECLARED_RETENTION_MS = `coalesce((context->>'retentionMs')::float8, retention_ms)`

const CONTEXT_WITH_RETENTION = `context || jsonb_build_object('retentionMs', ${DECLARED_RETENTION_MS})`

/** The end of a retention that begins now. */
const RETAINED_UNTIL = `now() + ${DECLARED_RETENTION_MS} * interval '1 millisecond'`

/** Sets the expiry of a row for which `condition` holds (moved-expiry-keeps-the-end). */
const moveExpirySql = (time: string, condition = 'true'): string => `
  expires_at = case when ${condition} then ${time} else expires_at end,
  retention_ms = case when ${condition} then extract(epoch from ${time} - ${ENDED_AT_SQL}) * 1000 else retention_ms end`

/** A child is checked again each day, because the end of its parent does not change its row. */
const KEPT_UNTIL = `(case
  when ${AWAITS_DECISION_SQL} then expires_at + ${POSTPONEMENT_MS} * interval '1 millisecond'
  else now() + interval '1 day'
end)`

/** Keeps a row that is still needed when the purge reaches it. A dismissed child stays dismissed. */
export const KEEP_SQL: string = `${moveExpirySql(KEPT_UNTIL)},
  dismissed_until = case when ${IS_DISMISSED_SQL} then ${KEPT_UNTIL} end,
  context = ${CONTEXT_WITH_RETENTION} || ${SUPERSEDED_MARK_SQL}`

/** Dismisses a failure, and begins its retention. */
export const DISMISS_SQL: string = `${moveExpirySql(RETAINED_UNTIL)},
  dismissed_until = ${RETAINED_UNTIL},
  context = ${CONTEXT_WITH_RETENTION}`

/** Begins the retention of a failure that has awaited a decision, for a statement that replaces the context. */
export const BEGIN_RETENTION_SQL: string = moveExpirySql(RETAINED_UNTIL, AWAITS_DECISION_SQL)

/** Like `BEGIN_RETENTION_SQL`, for a cancellation, after which the work can still be retried. */
export const RETAIN_CANCELED_SQL: string = `${BEGIN_RETENTION_SQL},
  context = case when ${AWAITS_DECISION_SQL} then ${CONTEXT_WITH_RETENTION} else context end`

/** Gives work that runs again the retention that it had before its expiry was moved. */
export const RESTORE_RETENTION_SQL: string = `retention_ms = ${DECLARED_RETENTION_MS}`
