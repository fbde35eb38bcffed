/**
 * Stands in for the project's code when the console or a command has only `DATABASE_URL` (ADR 0124).
 *
 * The database records its services, and the names of their jobs, workflows and schedules. That is enough for the
 * actions that depend only on stored rows. The system that is built from it has none of the declared options.
 *
 * Invariant: an operation runs on such a system only if it is listed here. One that compares rows with the
 * declarations would conclude that nothing is declared, and could then discard live work.
 */
import { assert } from '../core/base/errors/assert.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import type { Database, Transaction } from '../core/db/database.ts'
import {
  DEFAULT_SCHEMA,
  OWNED_SCHEMAS_SQL,
  readOwners,
  URL_SCHEMA_ENTRY,
} from '../core/db/framework-schema.ts'
import { type Job, WORKFLOW_JOB_PREFIX } from '../core/model/jobs/job.ts'
import { schedule } from '../core/model/schedules/schedule.ts'
import { scheduleJobName } from '../core/model/schedules/schedule-job.ts'
import type { Service } from '../services/model/service.ts'
import type { System } from '../services/model/system.ts'
import { workerSystem } from '../services/model/worker-system.ts'

const NEEDS_NO_CODE = [
  /^(?:jobs|overrides|audit)\./,
  /^workflows\.(?!check$)/,
  /^(?:jobSchedules|schedules)\.(?:list|search)$/,
  /^deadLetters\.(?!purge$|previewPurge$)/,
]

let defaults: System | undefined

const storedSystems = new WeakSet<System>()

/**
 * Reads the services of a database. With `assumesWorker`, one without any tables is taken to be that of a worker.
 *
 * @throws HF_DB_*, or HF_USAGE (effect none) if the database is a shard.
 */
export async function readStoredSystem(
  database: Database,
  { assumesWorker }: { readonly assumesWorker: boolean },
): Promise<System> {
  const [worker] = (defaults ??= createTemplate()).services
  assert(worker !== undefined, 'a worker has a service')
  const services = await database.transaction({ timeoutMs: 10_000, readOnly: true }, async (tx) => {
    const found = await readServices(tx, worker)
    if (found.length > 0) return found
    const { rowCount } = await tx.query(`select where to_regclass('hf.outbox') is not null`)
    return assumesWorker || rowCount > 0 ? [{ ...worker, jobs: [], schedules: [] }] : []
  })
  const system = { ...defaults, services }
  storedSystems.add(system)
  return system
}

/** Returns a worker with the default options, from which the stored services are derived. */
export function createTemplate(): System {
  return workerSystem({ schedules: [schedule({ name: 'stored', cron: '0 0 * * *', run() {} })] })
}

/** True if the system was read from the database. */
export function isStoredSystem(system: System): boolean {
  return storedSystems.has(system)
}

/** Returns the error for an action that is impossible without the declarations. */
export function needsCodeError(action: string): HoldfastError {
  return new HoldfastError('HF_USAGE', {
    detail: `${action} needs the application's code`,
    fix:
      'Nothing was changed. ' +
      'Pass the file that exports your jobs and workflows or your system, such as dist/jobs.js.',
  })
}

/** @throws HF_USAGE (effect none) if the operation needs declarations that the system lacks. */
export function assertHasCodeFor(system: System, operation: string, parameters: object): void {
  if (!isStoredSystem(system)) return
  if (!NEEDS_NO_CODE.some((pattern) => pattern.test(operation)))
    throw needsCodeError(`the action '${operation}'`)
  // Only the declarations say whether holding back requests, calls or events could repeat a command.
  if (operation === 'overrides.set' && !/^[^.<>]+[#:@]/.test(Reflect.get(parameters, 'target')))
    throw needsCodeError('an override of anything but a job, a workflow or a schedule')
}

async function readServices(tx: Transaction, worker: Service): Promise<Service[]> {
  const { rows } = await tx.query<{ name: string }>(OWNED_SCHEMAS_SQL)
  const all = await readOwners(
    tx,
    rows.map(({ name }) => name),
  )
  // The URL's own search path selects one service. Otherwise each has the schema that it has declared.
  const owners = all.filter(
    ({ schema, service }) =>
      schema === tx.schema ||
      (tx.schema === DEFAULT_SCHEMA &&
        all.filter((each) => each.service === service).length === 1 &&
        service !== worker.name),
  )
  const services: Service[] = []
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
    const schemaName = schema === tx.schema ? worker.db.schemaName : schema.replace(/^hf_/, '')
    const names = jobs.filter((each) => !each.startsWith(URL_SCHEMA_ENTRY))
    services.push({
      ...worker,
      name,
      db: { ...worker.db, ...(schemaName && { schemaName }) },
      jobs: names.flatMap((each) => toJob(worker, each, slots.rows)),
      schedules: [],
    })
  }
  return services
}

interface StoredSlots {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
}

const SELECT_SLOTS = 'select name, cron, time_zone as "timeZone"'

/** With a single attempt, no repair assumes that the job is safe to repeat. A removed schedule has no job. */
function toJob({ jobs: [template] }: Service, name: string, slots: readonly StoredSlots[]): Job[] {
  assert(template?.schedule !== undefined, 'the template has the job of a schedule')
  const { schedule: declared, ...plain } = template
  const job = {
    ...plain,
    name,
    retry: { ...plain.retry, maxAttempts: 1 },
    concurrency: { ...plain.concurrency, max: undefined, perInstance: undefined },
  }
  if (name.startsWith(WORKFLOW_JOB_PREFIX))
    return [{ ...job, workflow: name.slice(WORKFLOW_JOB_PREFIX.length) }]
  const prefix = scheduleJobName('')
  if (!name.startsWith(prefix)) return [job]
  const stored = slots.find((each) => each.name === name)
  if (stored === undefined) return []
  return [{ ...job, schedule: { ...declared, ...stored, name: name.slice(prefix.length) } }]
}
