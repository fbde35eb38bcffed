/**
 * Reads what the database records about its workers, for the console and for commands that have only `DATABASE_URL`
 * (ADR 0124).
 *
 * That is their names, and the names of their jobs, workflows and schedules. It is enough for the actions that depend
 * only on stored rows.
 *
 * Invariant: an operation runs on stored work only if it is listed here. One that compares rows with the declarations
 * would conclude that nothing is declared, and could then discard live work.
 */
import type { Database, Transaction } from '../core/db/database.ts'
import { defineWork, type Work } from '../core/runtime/work.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import { DEFAULT_SCHEMA, URL_SCHEMA_SETTING } from '../core/db/framework-schema.ts'
import {
  isSameEnvironment,
  otherUrlSchemaError,
  readRelatedOwners,
  URL_SCHEMA_ENTRY,
} from '../core/db/owner-records.ts'
import { scheduleJobName } from '../core/model/schedules/schedule-job.ts'
import { type Job, WORKFLOW_JOB_PREFIX } from '../core/model/jobs/job.ts'
import type { StoredLimits } from '../core/jobs/stored-limits.ts'
import { resolveQueueRetry } from '../core/model/work-queue.ts'
import { unchecked } from '../core/model/unchecked.ts'
import { toHandler } from '../core/model/handler.ts'

const NEEDS_NO_CODE = [
  /^(?:jobs|subscriptions|overrides|audit|tenants)\./,
  /^workflows\.(?!check$)/,
  /^(?:jobSchedules|schedules)\.(?:list|search)$/,
  /^deadLetters\.(?!purge$|previewPurge$)/,
]

/**
 * Reads the workers of a database. With `assumesWorker`, one without any tables is taken to be that of `startWorker`.
 *
 * @throws HF_DB_*, or HF_USAGE (effect none) if the database is a shard.
 */
export function readStoredWork(
  database: Database,
  { assumesWorker }: { readonly assumesWorker: boolean },
): Promise<readonly Work[]> {
  const empty = defineWork({})
  return database.transaction({ timeoutMs: 10_000, readOnly: true }, async (tx) => {
    const found = await readWorkers(tx, empty)
    if (found.length > 0) return found
    const { rowCount } = await tx.query(`select where to_regclass('hf.outbox') is not null`)
    return assumesWorker || rowCount > 0 ? [empty] : []
  })
}

/** Returns the error for an action that is impossible without the declarations. */
export function needsCodeError(action: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `${action} needs the application's code`,
    fix:
      'Nothing was changed. ' +
      'Pass the file that exports your declarations, such as dist/jobs.js.',
  })
}

/** @throws HF_USAGE (effect none) if an operation needs more than the stored names. */
export function assertNeedsNoCode(operation: string, parameters: object): void {
  if (!NEEDS_NO_CODE.some((pattern) => pattern.test(operation)))
    throw needsCodeError(`the action '${operation}'`)
  // Only the declarations say whether holding back requests, calls or events could repeat a command.
  if (operation === 'overrides.set' && !/^[^.<>]+[#:@]/.test(Reflect.get(parameters, 'target')))
    throw needsCodeError('an override of anything but a job, a workflow or a schedule')
}

const SELECT_URL_SCHEMA = `select nullif(current_setting('${URL_SCHEMA_SETTING}', true), '') as schema`

async function readWorkers(tx: Transaction, worker: Work): Promise<Work[]> {
  const [url] = (await tx.query<{ schema: string | null }>(SELECT_URL_SCHEMA)).rows
  const related = await readRelatedOwners(tx, tx.schema)
  const all = related.filter((each) => isSameEnvironment(each, url?.schema ?? undefined))
  const foreign = related.find((each) => each.schema === tx.schema && !all.includes(each))
  if (foreign !== undefined) throw otherUrlSchemaError(foreign, url?.schema ?? undefined)
  // The URL's own search path selects one service. Otherwise each has the schema that it has declared.
  const owners = all.filter(
    ({ schema, service }) =>
      schema === tx.schema ||
      (tx.schema === DEFAULT_SCHEMA &&
        all.filter((each) => each.service === service).length === 1 &&
        service !== worker.name),
  )
  const works: Work[] = []
  for (const { schema, service: name, jobs } of owners) {
    const hasTable = async (table: string): Promise<boolean> =>
      (await tx.query('select where to_regclass($1) is not null', [`${schema}.${table}`]))
        .rowCount > 0
    if (await hasTable('shard_identity')) throw needsCodeError(`the sharded service '${name}'`)
    // The quotes keep the transaction from replacing `hf` with its own schema.
    const slots = (await hasTable('job_schedule'))
      ? await tx.query<StoredSlots>(
          `${SELECT_SLOTS} from "${schema}".job_schedule where name = any($1::text[]) and tenant = '' and id = ''`,
          // Every request runs this, so it must not read the schedules that were created at run time.
          [jobs.filter((each) => each.startsWith(scheduleJobName('')))],
        )
      : { rows: [] }
    const limits = (await hasTable('job_worker'))
      ? await tx.query<DeclaredLimits>(selectLimits(schema))
      : { rows: [] }
    const schemaName = schema === tx.schema ? worker.db.schemaName : schema.replace(/^hf_/, '')
    const names = jobs.filter((each) => !each.startsWith(URL_SCHEMA_ENTRY))
    works.push({
      ...worker,
      name,
      db: { ...worker.db, ...(schemaName && { schemaName }) },
      jobs: names.flatMap((each) => toJob(name, each, slots.rows, limits.rows)),
    })
  }
  return works
}

interface StoredSlots {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
}

const SELECT_SLOTS = 'select name, cron, time_zone as "timeZone"'

interface DeclaredLimits {
  readonly name: string
  readonly limits: StoredLimits
}

/** Selects the limits of each name, as the worker that has reported last declares them. An old table has none. */
const selectLimits = (schema: string): string => `
  select distinct on (key) key as name, value as limits
  from (select * from "${schema}".job_worker order by seen_at desc limit 20) as worker,
    jsonb_each(nullif(to_jsonb(worker)->'limits', 'null'))
  order by key, seen_at desc`

/** Returns a job with only the limits that an override must stay below. A removed schedule has no job. */
function toJob(
  owner: string,
  name: string,
  slots: readonly StoredSlots[],
  declared: readonly DeclaredLimits[],
): Job[] {
  const limits = declared.find((each) => each.name === name)?.limits
  const { starts, perMs } = limits ?? {}
  const job: Job = {
    name,
    service: owner,
    principal: undefined,
    input: unchecked(),
    run: undefined,
    timeoutMs: 0,
    // With a single attempt, no repair assumes that the job is safe to repeat.
    retry: resolveQueueRetry(name, { maxAttempts: 1 }),
    concurrency: { perInstance: limits?.slots, max: limits?.running },
    ...(starts !== undefined && perMs !== undefined && { rate: { max: starts, perMs } }),
    onDuplicate: 'ignore',
    retentionMs: 0,
    version: 1,
    upcast: {},
    location: undefined,
  }
  if (name.startsWith(WORKFLOW_JOB_PREFIX))
    return [{ ...job, workflow: name.slice(WORKFLOW_JOB_PREFIX.length) }]
  const prefix = scheduleJobName('')
  if (!name.startsWith(prefix)) return [job]
  const stored = slots.find((each) => each.name === name)
  if (stored === undefined) return []
  const unknown = {
    missed: 'latest',
    maxCatchUp: 0,
    timeoutMs: 0,
    handler: toHandler(() => {}),
  } as const
  return [{ ...job, schedule: { ...unknown, ...stored, name: name.slice(prefix.length) } }]
}
