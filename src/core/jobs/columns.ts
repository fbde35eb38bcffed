/**
 * Facts about a row of `hf.job` that no column holds by itself, as SQL expressions.
 */
import { microsSql } from '../db/sql-times.ts'

/** The ID of the user who has started the row `job`, or null. */
export const STARTER_SQL = `(job.context->'principal'->>'id')`

/** When a row has finished, or null. */
export const ENDED_AT_SQL = `(expires_at - retention_ms * interval '1 millisecond')`

/**
 * When the latest attempt has started, or null. A job that is only sealed has not started (joins-cannot-starve-a-job in
 * `enqueue.ts`).
 */
export const STARTED_AT_SQL = '(case when started_at >= enqueued_at then started_at end)'

/** True for a row whose payloads were erased. */
export const IS_ERASED_SQL = `(context->'isErased' is not null)`

/**
 * The `context` of a row that is being retried or repaired (repairs-change-the-revision). Its next failure is a new
 * one.
 */
export const RETRIED_CONTEXT_SQL: string = `(context - 'isHandled'
  || jsonb_build_object('retriedAt', ${microsSql('clock_timestamp()')}))`
