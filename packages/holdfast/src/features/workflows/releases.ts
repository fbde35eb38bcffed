/**
 * Checks that a release can continue the stored runs, by replaying them without effects.
 *
 * Invariants:
 *   V1. A worker never advances or compensates a run that its code does not fit. It parks the run unchanged, and
 *       the queue offers it again, so that another release can take it.
 *   V2. A release that has not started before refuses to start if it would park a run of its sample.
 *   V3. A release that has started before can always start again. It parks and reports such runs at once.
 *   V4. The check names the steps whose saved results it could not check, because they have no schema.
 *   V5. A starting release checks and parks only the names and versions that it declares. Other runs may belong to
 *       another program or to a newer release. If they do not, they are reported as orphaned when they are due.
 *
 * A release is recognized by the source text of its workflows' functions. A release that changes only a helper
 * function therefore counts as one that has started before (V3).
 */
import { hash } from 'node:crypto'
import { HoldfastError } from '../../base/errors/index.ts'
import { devHooks } from '../../base/world/index.ts'
import { type Database, isHeldSql, isOwnedSql, queryByIndex } from '../../db/index.ts'
import { toStoredText } from '../../execution/background/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { selectStoredNames } from '../../execution/work/index.ts'
import { type Principal, type Service, WORKFLOW_JOB_PREFIX } from '../../model/index.ts'
import { createLogger } from '../../telemetry/index.ts'
import { CHILD_STATE_SQL, CHILD_STATES, listOtherProgramsNames } from '../jobs/index.ts'
import type { Journal } from './journal.ts'
import { CANNOT_CONTINUE, Replay, type ReplaySource } from './replay.ts'
import { selectArchive } from './store.ts'
import { toJournal } from './stored-journal.ts'

/** A run that a release cannot continue. */
export interface UnfitRun {
  readonly name: string
  /** The ID with its tenant. */
  readonly id: string
  readonly problem: string
  /** True if it was parked before, so that this release makes nothing worse. */
  readonly isParked: boolean
}

/** The result of a check. It lists up to 1,000 of the unfit runs. */
export interface ReleaseCheck {
  readonly checked: number
  readonly unfitCount: number
  readonly unfit: readonly UnfitRun[]
  /** The steps, as `workflow.step`, of which a run holds a result that no schema describes (V4). */
  readonly uncheckedSteps: readonly string[]
  /** The stored workflows that were not checked, because another live program declares them. */
  readonly otherWorkflows: readonly string[]
}

interface Key {
  readonly tenant: string
  readonly id: string
}

interface StoredRun extends Pick<ReplaySource, 'runId' | 'input' | 'version'> {
  readonly principal: Principal | null
  readonly checkpoint: string
  readonly archive: string | null
  readonly status: string
  readonly eventTypes: readonly string[]
}

/** For each workflow: the runs to replay, the runs to choose them from per status, and the children per step. */
const SAMPLE = { runs: 1_000, candidates: 5_000, children: 10 }
const PAGE_RUNS = 100
const LISTED_MAX = 1_000
const STEPS_MAX = 20
const RELEASES_KEPT = 100
const TIMEOUT = { timeoutMs: 60_000 }

const candidatesSql = (status: string): string => `(
  select tenant, id, version, checkpoint->'steps'->>0 as step
  from hf.job
  where name = $1
    and status = '${status}'
    and ${isOwnedSql()}
  limit ${SAMPLE.candidates})`

/** Selects a sample of the unfinished runs with the name `$1`, up to the version `$2`. */
const SELECT_SAMPLE = `
  select tenant, id
  from (${['scheduled', 'ready', 'running', 'parked'].map(candidatesSql).join(' union all ')}) as run
  where version <= $2
  -- Take one run at each step before a second one at any step, so that the sample covers rare steps too.
  order by row_number() over (partition by split_part(step, ':', 1) order by id), id
  limit ${SAMPLE.runs}`

/** Selects the unfinished runs with the name `$1` that follow the tenant `$2` and the ID `$3`. */
const SELECT_PAGE = `
  select tenant, id
  from hf.job
  where name = $1
    and (tenant, id) > ($2, $3::uuid)
    and expires_at is null
    and ${isOwnedSql()}
  order by tenant, id
  limit ${SAMPLE.runs}`

/** Selects up to `$2` completed children of the step with the key `$1`. */
const SELECT_CHILDREN = `
  select tenant, id
  from hf.job
  where parent->>'key' = $1
    -- This repeats the condition of the index job_child, so that the planner can use it.
    and parent is not null
    and ${CHILD_STATE_SQL} = ${CHILD_STATES.completed}
  limit $2`

/** Selects the `StoredRun`s with the name `$1` and the `Key`s in the JSON array `$2`. */
const SELECT_RUNS = `
  select run_id as "runId", context->'principal' as principal, input::text, version, checkpoint::text, status,
    -- Each event increases "wakes", so the lookup is skipped for a run that has received none.
    array(select distinct type from hf.workflow_event where run = job.id and wakes > 0) as "eventTypes",
    case when checkpoint->'hasArchive' is not null then ${selectArchive('job.id')} end as archive
  from json_to_recordset($2::text::json) as given(tenant text, id uuid)
  join hf.job using (tenant, id)
  where name = $1
    and not is_canceled`

const SELECT_WORKFLOW_NAMES = `
  select name
  from (${selectStoredNames('job')}) as stored
  where starts_with(name, '${WORKFLOW_JOB_PREFIX}')`

/** Returns the job names of the stored workflows that `service` lacks, by whether another live program has them. */
async function findUndeclared(
  database: Database,
  service: Service,
): Promise<{ readonly removed?: string[]; readonly others?: string[] }> {
  const { rows } = await database.query<{ name: string }>(SELECT_WORKFLOW_NAMES)
  const others = await listOtherProgramsNames(database, service)
  const names = rows.map(({ name }) => name).filter((name) => declaredVersion(service, name) === 0)
  return Object.groupBy(names, (name) => (others.includes(name) ? 'others' : 'removed'))
}

/** Returns 0 if the service does not declare the name. */
function declaredVersion({ jobs }: Service, jobName: string): number {
  return jobs.find(({ name }) => name === jobName)?.version ?? 0
}

/**
 * Replays the unfinished runs of one database, including those of removed workflows and newer versions. With
 * `isSample`, it replays up to 1,000 runs of each workflow, and only those that this release would claim (V5).
 *
 * @throws HF_DB_*
 */
export async function checkRuns(
  database: Database,
  service: Service,
  isSample: boolean,
): Promise<ReleaseCheck> {
  const result = { checked: 0, unfitCount: 0, unfit: new Array<UnfitRun>() }
  const unchecked = new Set<string>()
  const query = async <Row>(text: string, ...params: unknown[]): Promise<Row[]> =>
    (
      await queryByIndex<Row>(
        { queryAll: (all) => database.queryAll(all, TIMEOUT) },
        { text, params },
      )
    ).rows
  const check = async (jobName: string, keys: readonly Key[]): Promise<void> => {
    const name = jobName.slice(WORKFLOW_JOB_PREFIX.length)
    for (let from = 0; from < keys.length; from += PAGE_RUNS) {
      const page = JSON.stringify(keys.slice(from, from + PAGE_RUNS))
      for (const run of await query<StoredRun>(SELECT_RUNS, jobName, page)) {
        if (isSample && run.version > declaredVersion(service, jobName)) continue
        const journal = toJournal(run.checkpoint, run.archive)
        const problem = await findProblem(service, name, run, journal, unchecked)
        result.checked += 1
        if (problem !== undefined && (result.unfitCount += 1) <= LISTED_MAX)
          result.unfit.push({ name, id: run.runId, problem, isParked: run.status === 'parked' })
        // If the run fails later, it compensates its completed children, so the code must fit those too.
        for (const { children, target = '', undo } of journal.entries)
          if (
            children?.mayUndo === true &&
            undo?.state !== 'succeeded' &&
            journal.phase.state !== 'committed'
          )
            await check(
              target,
              await query<Key>(SELECT_CHILDREN, children.key, isSample ? SAMPLE.children : null),
            )
      }
    }
  }
  const { removed = [], others = [] } = isSample ? {} : await findUndeclared(database, service)
  for (const name of [...service.workflows.map(({ job }) => job.name), ...removed]) {
    let keys = await (isSample
      ? query<Key>(SELECT_SAMPLE, name, declaredVersion(service, name))
      : query<Key>(SELECT_PAGE, name, '', '0'.repeat(32)))
    while (keys.length > 0) {
      await check(name, keys)
      const last = keys.at(-1)
      keys = isSample ? [] : await query<Key>(SELECT_PAGE, name, last?.tenant, last?.id)
    }
  }
  const otherWorkflows = others.map((name) => name.slice(WORKFLOW_JOB_PREFIX.length))
  return { ...result, uncheckedSteps: [...unchecked], otherWorkflows }
}

async function findProblem(
  service: Service,
  name: string,
  run: StoredRun,
  journal: Journal,
  unchecked: Set<string>,
): Promise<string | undefined> {
  const workflow = service.workflows.find((each) => each.name === name)
  if (workflow === undefined) return "The workflow is not in the service's `workflows`"
  const replay = await Replay.of(
    { ...run, service, workflow, principal: run.principal ?? undefined },
    journal,
  )
  replay.checkEventTypes(run.eventTypes)
  for (const { name: step, step: task } of journal.entries) {
    if (task.state !== 'succeeded') continue
    const { output, isTransformed } = task
    const request = replay.requests.get(step)
    const hasNoSchema =
      request?.kind === 'child' ? request.workflow : request && 'work' in request && !request.result
    if (output && (hasNoSchema || isTransformed) && unchecked.size < STEPS_MAX)
      unchecked.add(`${name}.${step.split(':', 1).join()}`)
  }
  // A run that has failed or completed can only be compensated. Only its stored steps must then fit the code.
  return journal.failure === undefined && run.status !== 'completed'
    ? replay.problem
    : replay.misfit
}

function hashOf({ workflows }: Service): string {
  const sources = workflows.map(({ name, job, run }) => `${name} ${job.version} ${String(run)}`)
  return hash('sha256', JSON.stringify(sources.toSorted()), 'base64url')
}

/** Tells an operator what to do about `uncheckedSteps`. */
export function describeUncheckedSteps(steps: readonly string[]): string {
  return (
    `Not checked: the saved results of ${toStoredText(steps.join(', '))}. ` +
    'If this code expects another shape, unfinished runs get wrong values. ' +
    'A step can have a `result` schema, which checks it. For a call or a child workflow, compare the shapes yourself'
  )
}

async function hasStartedBefore(database: Database, service: Service): Promise<boolean> {
  const text = 'select from hf.workflow_release where hash = $1'
  return (await database.query(text, [hashOf(service)])).rowCount > 0
}

/** Returns the runs that this release has to park. @throws HF_WORKFLOW_RELEASE_REFUSED (V2); HF_DB_* */
export async function checkRelease(
  database: Database,
  service: Service,
): Promise<Pick<ReleaseCheck, 'unfit' | 'uncheckedSteps'>> {
  const { checked, unfit, uncheckedSteps } = await checkRuns(database, service, true)
  const stranded = unfit.filter(({ isParked }) => !isParked)
  const [first] = stranded
  if (
    first === undefined ||
    devHooks.acceptsAnyRelease?.() === true ||
    (await hasStartedBefore(database, service))
  )
    return { unfit: stranded, uncheckedSteps }
  throw new HoldfastError('HF_WORKFLOW_RELEASE_REFUSED', {
    detail:
      `${stranded.length} of ${checked} checked runs of service '${service.name}' do not fit, ` +
      `such as '${first.name}' with the ID '${toStoredText(first.id)}'. ${first.problem}`,
  })
}

/** Records the start of the release with the hash `$1` and the workflows `$2`. */
const REGISTER = `
  with old as (
    -- Delete the oldest releases with these workflows. A program that is deployed often must not evict another one.
    delete from hf.workflow_release
    where hash in (
      select hash
      from hf.workflow_release
      where hash <> $1
        and workflows && $2::text[]
      order by started_at desc
      offset ${RELEASES_KEPT - 1}
      for update skip locked)
  )
  insert into hf.workflow_release (hash, workflows)
  values ($1, $2::text[])
  on conflict (hash) do update set started_at = excluded.started_at`

/**
 * Parks the waiting run with the name `$1` and the ID `$2`, with the error `$3`. The queue offers the run again within
 * a minute, so that a release that fits can continue it.
 */
const PARK = `
  update hf.job
  set status = 'parked', error = $3, wake_at = least(wake_at, now() + interval '1 minute')
  where name = $1
    and run_id = $2
    and status = 'scheduled'
    and ${isHeldSql()}`

/** Makes parked runs due now, because the starting release may fit them. `$1` has its names and `$2` their versions. */
const OFFER_PARKED = `
  update hf.job
  set wake_at = now()
  where ${isHeldSql()}
    and ctid = any(array(
      select ctid
      from hf.job
      where status = 'parked'
        and name = any($1::text[])
        and version <= ($2::int[])[array_position($1::text[], name)]
        and wake_at > now()
      limit ${SAMPLE.runs}
      for no key update skip locked))`

/** Checks and registers the release of a service that is starting. @throws the errors of `checkRelease` */
export async function admitRelease(context: ServiceContext): Promise<void> {
  const { database, service, onTelemetry } = context
  if (service.workflows.length === 0) return
  const { unfit: stranded, uncheckedSteps } = await checkRelease(database, service)
  if (uncheckedSteps.length > 0 && !(await hasStartedBefore(database, service)))
    createLogger(context).warn(describeUncheckedSteps(uncheckedSteps))
  const names = service.workflows.map(({ name }) => name)
  await database.query(REGISTER, [hashOf(service), names])
  const jobs = service.workflows.map(({ job }) => job)
  await database.query(OFFER_PARKED, [
    jobs.map(({ name }) => name),
    jobs.map(({ version }) => version),
  ])
  for (const { name, id, problem } of stranded) {
    const detail = CANNOT_CONTINUE + problem
    await database.query(PARK, [WORKFLOW_JOB_PREFIX + name, id, detail])
    const run = { service: service.name, workflow: name, id, step: undefined }
    onTelemetry({ type: 'workflow', ...run, change: 'stuck', detail, traceId: undefined })
  }
}
