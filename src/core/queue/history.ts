/**
 * The history of unsuccessful attempts. A job or an event has it in its row, and a step in its journal entry.
 *
 * Invariants:
 *   first-success-writes-no-history: A record is written by the statement that ends its attempt, so work that succeeds
 *     at once writes none.
 *   every-failed-start-is-recorded: Each start that does not succeed adds a record. The latest record therefore says
 *     how often the work has begun.
 *   history-keeps-first-and-latest: A history keeps its first records, which usually show the cause, and its latest
 *     ones. Once it is full, a `retryAfter` replaces the one before it, so that polling does not push out the errors.
 */
import { epochMs } from '../db/sql-times.ts'
import type { Code } from '../base/errors/code.ts'
import { redactStack } from '../telemetry/redact.ts'
import { describeError, toStorableLines } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { errorCodeOf, isFenced, unwrapError } from './classify-error.ts'
import { KEYED_OWNER } from '../encryption/ciphertext.ts'

const RECORDS = { max: 10, first: 3 }

/** Where an attempt has run. For an event, that is in its consumer. */
export interface AttemptOrigin {
  /** The host name and the process ID. */
  readonly worker?: string | undefined
  /** The value of `HOLDFAST_RELEASE`. */
  readonly release?: string | undefined
  /** The frames of the error and of its causes, redacted like a log line. */
  readonly stack?: string | undefined
  readonly traceId?: string | undefined
}

/** One attempt that has not succeeded. */
export interface AttemptRecord extends AttemptOrigin {
  /** Counts from 1. A repetition of `complete` has the number of the attempt that it belongs to. */
  readonly attempt: number
  /** Milliseconds since the Unix epoch. */
  readonly startedAtMs: number
  /** Missing after a crash, whose time is not known. */
  readonly durationMs?: number | undefined
  readonly code: Code
  readonly message: string
  /** Since when the outcome of a job or a step has been unknown, or null if it is known (`unanswered.ts`). */
  readonly unansweredSinceMs?: number | null | undefined
  /** The `keyRetention` of a job, unless that is the default. */
  readonly keyRetentionMs?: number | undefined
  /** Set if a job may not be to blame for the end of its batch. Its next batch has at most this many jobs. */
  readonly batchLimit?: number | undefined
}

/** Returns the origin of an error that has occurred in this process. */
export function originOf(
  { settings }: Pick<Runtime, 'settings'>,
  thrown: unknown,
  traceId: string | undefined,
): AttemptOrigin {
  // Work can poll with `retryAfter` many times. Nothing has gone wrong there, or in a statement that is fenced.
  const isExpected = errorCodeOf(thrown) === 'HF_RETRY_REQUESTED' || isFenced(thrown)
  // A simulated process has no `settings`. The paths in a stack would make its run differ between machines.
  const frames = isExpected || settings === undefined ? '' : redactStack(thrown)
  const stack = toStorableLines(frames) || undefined
  return { worker: settings?.name, release: settings?.release, stack, traceId }
}

/** Returns the record of an attempt that has ended with an error. */
export function toAttemptRecord(
  thrown: unknown,
  {
    attempt,
    startedAtMs,
    durationMs,
  }: Readonly<Record<'attempt' | 'startedAtMs' | 'durationMs', number>>,
  origin: AttemptOrigin,
): AttemptRecord {
  return {
    attempt,
    startedAtMs: Math.round(startedAtMs),
    durationMs: Math.round(durationMs),
    code: errorCodeOf(thrown),
    message: describeError(unwrapError(thrown)),
    ...origin,
  }
}

/** Returns a history with one more record (history-keeps-first-and-latest). */
export function appendRecord(
  history: readonly AttemptRecord[] | undefined,
  record: AttemptRecord,
): readonly AttemptRecord[] {
  const all = [...(history ?? []), record]
  if (all.length <= RECORDS.max) return all
  const isPolling = all.slice(-2).every(({ code }) => code === 'HF_RETRY_REQUESTED')
  return all.toSpliced(isPolling ? -2 : RECORDS.first, 1)
}

/** Returns the SQL for `appendRecord`. The arguments are `jsonb` expressions, and a null record changes nothing. */
export const appendRecordSql = (history: string, record: string): string => `
  case
    when ${record} is null then ${history}
    when coalesce(jsonb_array_length(${history}), 0) < ${RECORDS.max} then coalesce(${history}, '[]') || ${record}
    when 'HF_RETRY_REQUESTED' = all(array[${history} -> -1 ->> 'code', ${record} ->> 'code'])
      then (${history} - (${RECORDS.max} - 1)) || ${record}
    else (${history} - ${RECORDS.first}) || ${record}
  end`

/**
 * Returns the SQL for the number of an item's current or next attempt (every-failed-start-is-recorded). `row` precedes
 * each column. Version 0.2 kept no history and no code, so its attempts are inferred from its counters and its error.
 */
export const attemptSql = (row: string): string => `
  1 + coalesce(
    (${row}attempt_history -> -1 ->> 'attempt')::int,
    greatest(${row}failures + ${row}crashes, (${row}error is not null and ${row}error_code is null)::int))`

/** `attemptSql` for a statement in which the columns are not ambiguous. */
export const ATTEMPT_SQL: string = attemptSql('')

/**
 * Returns the `owner` of a claim: its ID, the worker's name and the release, separated by spaces. A worker that
 * crashes cannot write its record, so the worker that finds the expired lease reads them from there.
 */
export function toOwner(
  claimId: string,
  { settings, keyring }: Pick<Runtime, 'settings' | 'keyring'>,
): string {
  const parts = [
    keyring === undefined ? claimId : claimId + KEYED_OWNER,
    settings?.name,
    settings?.release,
  ]
  // `trimEnd` would return a slice of the text, which `JSON.stringify` takes three times as long to write.
  return parts.slice(0, parts.findLastIndex(Boolean) + 1).join(' ')
}

/** Returns the SQL for the record of an `item` whose lease has been ended. It is null if the item has no owner. */
export const expiredRecordSql = (message: string): string => `
  case when item.owner is not null then jsonb_strip_nulls(jsonb_build_object(
    'attempt', ${ATTEMPT_SQL},
    'startedAtMs', ${epochMs('coalesce(started_at, enqueued_at)')},
    'code', 'HF_LEASE_EXPIRED',
    'message', '${message}',
    'worker', nullif(split_part(item.owner, ' ', 2), ''),
    'release', substring(item.owner from '^[^ ]+ [^ ]* (.+)')
  )) end`
