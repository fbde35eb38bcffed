/**
 * Says what the statuses of a filter mean for jobs, and turns their rows into snapshots.
 */
import { INPUT_VERSION_SQL } from '../../db/tables/copies.ts'
import { toDate } from '../../base/world/timestamp.ts'
import { epochMs } from '../../db/sql-times.ts'
import type { Job } from '../../model/jobs/job.ts'
import type { JobSnapshot, JobStatus } from '../../model/jobs/job-client.ts'
import { readStoredJson } from '../../model/serialization/stored-json.ts'
import { toSchemaInput } from '../../model/serialization/validate.ts'
import { IS_EXPIRED_SQL, IS_RETRYING_SQL } from '../../jobs/failures.ts'
import { passReceiptsOn, RECEIPTS_SQL } from '../../jobs/receipts.ts'
import { STORED_JOB_STATUSES, STORED_STATUSES, type WorkKind } from './selection.ts'
import { ENDED_AT_SQL, IS_ERASED_SQL, STARTED_AT_SQL } from '../../jobs/columns.ts'
import { HAS_UNKNOWN_OUTCOME_SQL } from '../../jobs/unknown-outcome.ts'
import { decodeValue, jobValues } from '../../jobs/values.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import { decrypt, decryptProgress, SHARED_ID_SQL } from '../../encryption/values.ts'

/** The SQL for a `JobStatus`. */
export const JOB_STATUS_SQL: string = `(case
  when status in ('scheduled', 'ready') and ${IS_RETRYING_SQL} then 'retrying'
  else status
end)`

const among = (stored: readonly string[], status: JobStatus) => ({
  stored,
  sql: `${JOB_STATUS_SQL} = '${status}'`,
})

/** The rows that are not runs. */
export const JOBS: WorkKind = {
  isRun: false,
  statuses: {
    ...Object.fromEntries(STORED_JOB_STATUSES.map((status) => [status, { stored: [status] }])),
    scheduled: among(['scheduled'], 'scheduled'),
    ready: among(['ready'], 'ready'),
    retrying: among(['scheduled', 'ready'], 'retrying'),
    unfinished: { stored: STORED_STATUSES.unfinished },
    finished: { stored: STORED_STATUSES.finished },
  },
  stored: STORED_JOB_STATUSES,
  isRetainedSql: `not ${IS_EXPIRED_SQL}`,
  errorCodeSql: '(case when error is not null then error_code end)',
  hasIdSql: (ids, target) =>
    `job.name = ${target}.name and job.tenant = ${target}.tenant and job.id = any(${ids}::uuid[])`,
  isIdPerTenant: true,
}

/** The columns of a `SnapshotRow`. Its `fields` change only if the snapshot does. */
export const SNAPSHOT_COLUMNS: string = `
  json_strip_nulls(json_build_object(
    'name', name, 'id', id, 'status', ${JOB_STATUS_SQL}, 'tenant', nullif(tenant, ''), 'key', nullif(key, ''),
    'version', ${INPUT_VERSION_SQL}, 'priority', priority, 'enqueuedBy', context->'principal'->'id',
    'createdAt', ${epochMs('enqueued_at')},
    'startedAt', ${epochMs(STARTED_AT_SQL)},
    'endedAt', ${epochMs(ENDED_AT_SQL)},
    'dueAt', case when status in ('scheduled', 'ready') then ${epochMs('wake_at')} end,
    'attempts', failures + (status in ('running', 'completed'))::int, 'failures', failures,
    'progress', progress, 'error', error, 'errorCode', ${JOBS.errorCodeSql},
    'stack', case when error is not null then attempt_history -> -1 -> 'stack' end,
    'isCanceled', is_canceled, 'isErased', ${IS_ERASED_SQL}, 'receipts', ${RECEIPTS_SQL},
    'isOutcomeUnknown', ${HAS_UNKNOWN_OUTCOME_SQL}, 'sharedId', ${SHARED_ID_SQL}
  ))::text as fields,
  name,
  input::text,
  result::text`

/** The values are JSON text. */
export interface SnapshotRow {
  readonly fields: string
  readonly name: string
  readonly input: string | null
  readonly result: string | null
}

/** Converts milliseconds since the Unix epoch. */
export const toOptionalDate = (ms: number | null | undefined): Date | undefined =>
  typeof ms === 'number' ? toDate(ms) : undefined

const readPlain = (text: string | null): unknown =>
  text === null ? undefined : readStoredJson(text, { hasSchema: false })

/** Returns a stored input as a caller would pass it to this release. Without a declaration, it is not upcast. */
export function readInput(job: Job | undefined, text: string | null, version: number): unknown {
  if (job === undefined || text === null) return readPlain(text)
  const what = `the stored input of '${job.workflow ?? job.name}'`
  return toSchemaInput(job.input, jobValues.upcastStored(job.input, job, text, version, what))
}

/**
 * Adds a property whose value `read` returns. If this release cannot parse the value, reading the property throws, but
 * the others still work. That getter is not enumerable, so that logging or serializing the snapshot does not call it.
 */
export async function addParsed(target: object, name: string, read: () => unknown): Promise<void> {
  try {
    Object.assign(target, { [name]: await read() })
  } catch (cause) {
    Object.defineProperty(target, name, {
      get(): never {
        throw cause
      },
    })
  }
}

/** Parses a row. */
export async function toSnapshot<Result, Input>(
  job: Job | undefined,
  row: SnapshotRow,
  keyring: Keyring | undefined,
): Promise<JobSnapshot<Result, Input>> {
  const { receipts, sharedId, ...fields } = JSON.parse(row.fields)
  passReceiptsOn(receipts)
  const { tenant, key, enqueuedBy, progress, error, errorCode, stack } = fields
  const place = { keyring, name: row.name, tenant: tenant ?? '', id: fields.id }
  const snapshot = {
    ...fields,
    // The JSON omits these if they are null.
    tenant,
    key,
    enqueuedBy,
    progress: decryptProgress(place, progress),
    error,
    errorCode,
    stack,
    maxAttempts: job?.retry.maxAttempts,
    createdAt: toDate(fields.createdAt),
    startedAt: toOptionalDate(fields.startedAt),
    endedAt: toOptionalDate(fields.endedAt),
    dueAt: toOptionalDate(fields.dueAt),
  }
  await addParsed(snapshot, 'input', () =>
    readInput(job, decrypt(place, 'input', row.input, sharedId), fields.version),
  )
  await addParsed(snapshot, 'result', () => {
    const text = decrypt(place, 'result', row.result)
    return job === undefined ? readPlain(text) : decodeValue(job, 'result', text)
  })
  return snapshot
}
