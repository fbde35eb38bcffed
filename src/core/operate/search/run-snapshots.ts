/**
 * Says what the statuses of a filter mean for runs, and turns their rows into snapshots.
 */
import { INPUT_VERSION_SQL } from '../../db/tables/copies.ts'
import { toDate } from '../../base/world/timestamp.ts'
import { epochMs } from '../../db/sql-times.ts'
import { unqualifyId } from '../../runtime/tenant-id.ts'
import { type Job, WORKFLOW_JOB_PREFIX } from '../../model/jobs/job.ts'
import type { WorkflowSnapshot, WorkflowStatus } from '../../model/workflows/workflow-client.ts'
import { addParsed, readInput, toOptionalDate } from './job-snapshots.ts'
import { qualifiedIdSql, STORED_JOB_STATUSES, STORED_STATUSES, type WorkKind } from './selection.ts'
import { ENDED_AT_SQL, IS_ERASED_SQL } from '../../jobs/columns.ts'
import { passReceiptsOn, RECEIPTS_SQL } from '../../jobs/receipts.ts'
import { IS_EXPIRED_SQL } from '../../jobs/failures.ts'
import { RUN_STATUS_SQL } from '../../workflows/status.ts'
import type { Checkpoint } from '../../workflows/stored-journal.ts'
import { decodeResult } from '../../workflows/values.ts'
import { RUN_PROGRESS_SQL } from '../../workflows/fan-out-progress.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import { decrypt, decryptProgress, SHARED_ID_SQL } from '../../encryption/values.ts'

const { unfinished, finished } = STORED_STATUSES

const among = (stored: readonly string[], status: WorkflowStatus) => ({
  stored,
  sql: `${RUN_STATUS_SQL} = '${status}'`,
})

/** The runs that have started, by the IDs that their tenants know. */
export const RUNS: WorkKind = {
  isRun: true,
  statuses: {
    ready: among(['ready'], 'ready'),
    running: among(['running', 'failed'], 'running'),
    waiting: among(['scheduled', 'blocked'], 'waiting'),
    retrying: among(unfinished, 'retrying'),
    parked: among(['parked', 'ready', 'running'], 'parked'),
    compensating: among([...unfinished, 'failed'], 'compensating'),
    completed: among(['completed'], 'completed'),
    failed: among(['completed'], 'failed'),
    compensated: among(['completed'], 'compensated'),
    abandoned: among(['canceled', 'running'], 'abandoned'),
    unfinished: { stored: unfinished },
    finished: { stored: finished },
  },
  stored: STORED_JOB_STATUSES,
  isRetainedSql: `not ${IS_EXPIRED_SQL}`,
  errorCodeSql: `coalesce(checkpoint->'failure'->>'code', case when error is not null then error_code end)`,
  hasIdSql: (ids, target) => `job.name = ${target}.name and job.run_id = any(array(
    select ${qualifiedIdSql(target, 'given')}
    from unnest(${ids}) as given
  ))`,
  isIdPerTenant: true,
}

/** Includes the rows that hold the events of a run that has not started, unless the filter has a status. */
export const RUNS_AND_UNMATCHED: WorkKind = {
  ...RUNS,
  stored: [...STORED_JOB_STATUSES, 'unmatched'],
}

/** Operators use IDs that include the tenant, and also see the rows that only hold events. */
export const RUNS_FOR_OPERATORS: WorkKind = {
  ...RUNS,
  statuses: {
    ...RUNS.statuses,
    unmatched: {
      stored: [...finished, 'unmatched'],
      sql: 'exists (select from hf.workflow_event where run = job.id)',
    },
  },
  stored: [...STORED_JOB_STATUSES, 'unmatched'],
  isRetainedSql: 'true',
  hasIdSql: (ids, target) => `job.name = ${target}.name and job.run_id = any(${ids})`,
  isIdPerTenant: false,
}

/** The columns of a `RunRow`. */
export const RUN_COLUMNS: string = `name, tenant, run_id as id, ${RUN_STATUS_SQL} as status, key,
  ${INPUT_VERSION_SQL} as version,
  ${RUN_PROGRESS_SQL} as progress,
  context->'principal'->>'id' as "startedBy",
  ${epochMs('enqueued_at')} as "createdAtMs",
  ${epochMs(ENDED_AT_SQL)} as "endedAtMs",
  checkpoint->'steps' as steps, checkpoint->'failure' as failure, input::text, result::text,
  checkpoint->'failures' as failures, checkpoint->'lastFailedAtMs' as "lastFailedAtMs",
  ${RECEIPTS_SQL} as receipts, job.id::text as "rowId", ${SHARED_ID_SQL} as "sharedId",
  error,
  ${IS_ERASED_SQL} as "isErased"`

/** Returns the SQL that is true if the run `job` has reached a step in its current cycle. */
export const hasReachedSql = (step: string): string => `(
  exists (select from json_array_elements_text(checkpoint->'steps') as current where current = ${step})
  or exists (select from json_array_elements(checkpoint->'entries') as entry where entry->>'name' = ${step})
  or exists (select from hf.workflow_step where run = job.id and name = ${step})
)`

/** `name` and `id` are the stored ones. */
export interface RunRow {
  readonly name: string
  readonly tenant: string
  readonly id: string
  readonly status: WorkflowStatus
  readonly key: string
  readonly version: number
  readonly progress: WorkflowSnapshot<never>['progress'] | null
  readonly startedBy: string | null
  readonly createdAtMs: number
  readonly endedAtMs: number | null
  readonly steps: readonly string[] | null
  readonly failure: Checkpoint['failure'] | null
  readonly failures: number | null
  readonly lastFailedAtMs: number | null
  readonly input: string | null
  readonly result: string | null
  readonly receipts: string | null
  readonly rowId: string
  readonly sharedId: string | null
  readonly error: string | null
  readonly isErased: boolean
  readonly hasReachedStep?: boolean
}

/** Returns the name by which the application knows the workflow of a row. */
export function workflowNameOf(job: Job | undefined, storedName: string): string {
  return job?.workflow ?? storedName.slice(WORKFLOW_JOB_PREFIX.length)
}

/** Parses a row. */
export async function toRunSnapshot<Result, Input>(
  job: Job | undefined,
  row: RunRow,
  keyring: Keyring | undefined,
): Promise<WorkflowSnapshot<Result, Input>> {
  const { status, version, isErased, hasReachedStep, failure } = row
  passReceiptsOn(row.receipts)
  const place = { keyring, name: row.name, tenant: row.tenant, id: row.rowId }
  const snapshot: Omit<WorkflowSnapshot<unknown>, 'input'> = {
    name: workflowNameOf(job, row.name),
    id: unqualifyId(row.id),
    status,
    isErased,
    tenant: row.tenant || undefined,
    key: row.key || undefined,
    version,
    createdAt: toDate(row.createdAtMs),
    endedAt: toOptionalDate(row.endedAtMs),
    startedBy: row.startedBy ?? undefined,
    steps: row.steps ?? [],
    failures: row.failures ?? 0,
    lastFailedAt: toOptionalDate(row.lastFailedAtMs),
    progress: decryptProgress(place, row.progress) ?? undefined,
    result: decodeResult(decrypt(place, 'result', row.result)),
    failure: failure
      ? {
          ...failure,
          ...(failure.data !== undefined && {
            data: decodeResult(decrypt(place, 'failure', failure.data)),
          }),
        }
      : undefined,
    error: status === 'retrying' || status === 'parked' ? (row.error ?? undefined) : undefined,
    ...(hasReachedStep !== undefined && { hasReachedStep }),
  }
  await addParsed(snapshot, 'input', () =>
    readInput(job, decrypt(place, 'input', row.input, row.sharedId), version),
  )
  // This workflow was started with the input, and its function has returned the result.
  return snapshot as WorkflowSnapshot<Result, Input>
}
