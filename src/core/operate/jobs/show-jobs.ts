/**
 * What operators see of the jobs of all tenants in one database.
 */
import { INPUT_VERSION_SQL } from '../../db/tables/copies.ts'
import { parseExactJson } from '../../base/exact-json.ts'
import type { Database } from '../../db/database.ts'
import { epochMs } from '../../db/sql-times.ts'
import type { AttemptRecord } from '../../queue/history.ts'
import { cooldownEndSql } from '../../queue/limits.ts'
import { type JobProgress, RISKS, type WorkPage } from '../../model/jobs/work-filter.ts'
import type { JobStatus } from '../../model/jobs/job-client.ts'
import { ACTIONS, isBreakerOpenSql } from './changes.ts'
import { type Effect, EFFECT_WORDS, JOB_EFFECT_SQL } from './effects.ts'
import type { JobParent } from '../../jobs/enqueue.ts'
import { REVISION_SQL } from './revisions.ts'
import { type FoundRisk, JOB_RISKS_SQL } from './risks.ts'
import { findPage, type Found, type PageRequest } from '../search/search.ts'
import { type Bind, INPUT_PREVIEW_SQL, type Selection } from '../search/selection.ts'
import { ENDED_AT_SQL, STARTED_AT_SQL } from '../../jobs/columns.ts'
import { JOB_STATUS_SQL } from '../search/job-snapshots.ts'
import { HOLDS_KEY_SQL } from '../../jobs/order.ts'
import { operatorStore } from '../../jobs/store.ts'
import { HAS_UNKNOWN_OUTCOME_SQL } from '../../jobs/unknown-outcome.ts'
import type { Keyring } from '../../encryption/keyring.ts'
import { decryptToShow, SHARED_ID_SQL } from '../../encryption/values.ts'

/** One line of a list of jobs. Times are milliseconds since the Unix epoch. */
export interface JobSummary {
  readonly name: string
  readonly id: string
  readonly tenant: string
  readonly account: string
  readonly key: string
  readonly status: JobStatus
  /** The version of its input. */
  readonly version: number
  /** A canceled job stays `running` until its attempt has stopped. */
  readonly isCanceled: boolean
  /** True if someone has asked to cancel it, whether or not that has stopped it. */
  readonly isUnwanted: boolean
  readonly effect: Effect
  /** A few words about what the status does not show, such as an unknown outcome. */
  readonly remark: string | null
  readonly isBreakerOpen: boolean
  readonly failures: number
  readonly progress: JobProgress | null
  readonly error: string | null
  readonly errorCode: string | null
  /** The first 200 characters of the input's JSON text. Null if the input is large. */
  readonly inputPreview: string | null
  readonly priority: number
  /** The process and the release of the attempt in progress. */
  readonly worker: string | null
  readonly parent: JobParent | null
  /** The trace that enqueued the job. */
  readonly traceId: string | null
  readonly enqueuedAtMs: number
  readonly startedAtMs: number | null
  readonly endedAtMs: number | null
  /** Null unless the job is waiting to run. */
  readonly dueAtMs: number | null
  /** A retry that passes it applies only to this state of the job. */
  readonly revision: string
  /** True if a retry that names the `risks` would run it. */
  readonly canRetry: boolean
  readonly risks: readonly FoundRisk[]
  readonly canCancel: boolean
}

/** The stored values of a job. */
export interface JobPayloads {
  readonly input: unknown
  readonly checkpoint: unknown
  readonly result: unknown
}

/**
 * When the job's function has last started, in milliseconds. A claim also sets `started_at` if it only parks the job,
 * but the history has each start that has not succeeded (every-failed-start-is-recorded in `history.ts`).
 */
const LAST_START_SQL = `coalesce(
  case when status not in ('running', 'completed') then (attempt_history -> -1 ->> 'startedAtMs')::float8 end,
  ${epochMs(STARTED_AT_SQL)}
)`

const REMARK_SQL = `case
  when status = 'failed' and ${HOLDS_KEY_SQL}
    then concat(case when ${HAS_UNKNOWN_OUTCOME_SQL} then '${EFFECT_WORDS.unknown}, ' end, 'holds back its key')
  when status not in ('running', 'completed') and ${HAS_UNKNOWN_OUTCOME_SQL} then '${EFFECT_WORDS.unknown}'
  when status in ('completed', 'failed') and cancel_reason is not null then '${EFFECT_WORDS.tooLate}'
end`

/** Returns the columns of a `JobSummary`. */
export function summarySql(bind: Bind, selection: Selection): string {
  const thresholds = bind(selection.thresholds ?? '{}')
  const isBreakerOpen = isBreakerOpenSql(thresholds)
  const byId = { ...selection, ids: [] }
  return `name, id, tenant, account, key, is_canceled as "isCanceled", failures, progress, error, parent,
    ${INPUT_VERSION_SQL} as version, priority,
    ${JOB_STATUS_SQL} as status,
    cancel_reason is not null as "isUnwanted",
    ${JOB_EFFECT_SQL} as effect,
    ${REMARK_SQL} as remark,
    ${REVISION_SQL} as revision,
    ${selection.kind.errorCodeSql} as "errorCode",
    ${INPUT_PREVIEW_SQL} as "inputPreview",
    substring(owner from ' (.+)') as worker,
    ${epochMs(ENDED_AT_SQL)} as "endedAtMs",
    split_part(context->>'traceparent', '-', 2) as "traceId",
    ${epochMs('enqueued_at')} as "enqueuedAtMs",
    ${LAST_START_SQL} as "startedAtMs",
    case when status in ('scheduled', 'ready', 'parked')
      then ${epochMs(`greatest(wake_at, case when ${isBreakerOpen} then ${cooldownEndSql('job', thresholds)} end)`)}
    end as "dueAtMs",
    ${isBreakerOpen} as "isBreakerOpen",
    ${ACTIONS.retry.refusalSql(bind, byId, { allow: RISKS })} is null as "canRetry",
    ${JOB_RISKS_SQL} as risks,
    ${ACTIONS.cancel.refusalSql(bind, byId, {})} is null as "canCancel"`
}

/** Returns a page of jobs, newest first. */
export function findJobs(
  database: Database,
  selection: Selection,
  page: Omit<PageRequest, 'columns'>,
): Promise<WorkPage<Found<JobSummary>>> {
  const columns = (bind: Bind): string => summarySql(bind, selection)
  return findPage(operatorStore(database).executor, selection, { ...page, columns })
}

/** Returns the stored values of a job, or null if the job has been deleted. */
export async function readPayloads(
  database: Database,
  { name, tenant, id }: JobSummary,
  keyring: Keyring | undefined,
): Promise<JobPayloads | null> {
  const { rows } = await database.query<Record<keyof JobPayloads | 'sharedId', string | null>>(
    `select input::text, checkpoint::text, result::text, ${SHARED_ID_SQL} as "sharedId"
     from hf.job
     where name = $1 and tenant = $2 and id = $3`,
    [name, tenant, id],
  )
  const [row] = rows
  if (row === undefined) return null
  const read = (part: keyof JobPayloads): unknown =>
    parseExactJson(
      decryptToShow({ keyring, name, tenant, id }, part, row[part], row.sharedId) ?? 'null',
    )
  return { input: read('input'), checkpoint: read('checkpoint'), result: read('result') }
}

/** Returns the first and the latest unsuccessful attempts of a job. */
export async function readHistory(
  database: Database,
  { name, tenant, id }: JobSummary,
): Promise<readonly AttemptRecord[]> {
  const { rows } = await database.query<{ history: AttemptRecord[] | null }>(
    'select attempt_history as history from hf.job where name = $1 and tenant = $2 and id = $3',
    [name, tenant, id],
  )
  return rows[0]?.history ?? []
}
