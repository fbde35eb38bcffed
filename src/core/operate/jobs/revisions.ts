/**
 * Ties a retry to the state that an operator has seen (ADR 0128). A browser resends a request whose connection has
 * broken, and a dialog can stay open while the work moves on. The SQL refers to a row of `hf.job`.
 *
 * Invariants:
 *   repairs-change-the-revision: Every retry and repair changes the revision of its rows, so a request applies at most
 *     once.
 *   endings-change-the-revision: So does the end of the work, and an unknown outcome of a job. An automatic retry does
 *     not.
 *   set-revision-is-preview-time: The revision of a set of rows is the time of its preview, by the database's clock.
 *   revisions-reveal-no-payload: A revision depends on no payload, so every user may see it.
 */
import { usageError } from '../../base/errors/error.ts'
import type { Database } from '../../db/database.ts'
import { IS_OUTCOME_UNKNOWN_SQL } from '../../queue/transitions.ts'
import type { Bind } from '../search/selection.ts'
import { ENDED_AT_SQL } from '../../jobs/columns.ts'
import { microsSql, timeSql } from '../../db/sql-times.ts'

const RETRIED_AT_SQL = timeSql(`(context->>'retriedAt')`)

/** When the latest change of `repairs-change-the-revision` or `endings-change-the-revision` has happened. */
const REVISED_AT_SQL = `greatest(
  enqueued_at,
  ${RETRIED_AT_SQL},
  ${ENDED_AT_SQL},
  case when run_id is null and ${IS_OUTCOME_UNKNOWN_SQL} then greatest(setback_at, started_at) end
)`

/**
 * The revision of one row. Its second part keeps `repairs-change-the-revision` true even if the clock has been set
 * back.
 */
export const REVISION_SQL: string = `concat(${microsSql(REVISED_AT_SQL)}, '-', context->>'retriedAt')`

/** The end of the refusal for a job or a run with another revision. */
export const HAS_CHANGED: string =
  'has changed since it was shown, so this request has changed nothing. ' +
  'If your browser has sent the request twice, the first one has taken effect. Go back and check its state'

/** Returns the revision for the preview of a set of rows (set-revision-is-preview-time). */
export async function readSetRevision(database: Database): Promise<string> {
  const { rows } = await database.query<{ now: string }>(`select ${microsSql('now()')} as now`)
  return rows[0]?.now ?? ''
}

/**
 * Returns the condition for a row that has neither changed nor begun to fail since a preview
 * (set-revision-is-preview-time).
 *
 * @throws HF_USAGE if the revision is not one from `readSetRevision`.
 */
export function unchangedSince(revision: string): (bind: Bind) => string {
  if (!/^\d{1,17}$/.test(revision)) throw usageError('`revision` must be that of the preview')
  return (bind) => `greatest(${REVISED_AT_SQL}, retrying_since) <= ${timeSql(bind(revision))}`
}
