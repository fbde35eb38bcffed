/**
 * Checks that a release can continue the stored runs, by replaying them without effects.
 *
 * Invariants:
 *   unfit-code-parks-the-run: A worker never advances or compensates a run that its code does not fit. It parks the run
 *     unchanged, and the queue offers it again, so that another release can take it.
 *   new-code-must-fit-runs: A start is refused if it would park a run of its sample, and the code of that run's
 *     workflow is new (`starts.ts`). Runs that are already parked never count.
 *   checked-release-replays-nothing: A start takes no sample if the previous one had the same `HOLDFAST_RELEASE` and
 *     the same workflows. It could not be refused.
 *   known-code-can-start-again: Code that may have started before can start again, in any combination of workflows. It
 *     parks and reports such runs at once, or when they are due if its release has been checked before.
 *   releases-check-only-declared-workflows: A starting release checks and parks only the names and versions that it
 *     declares. Other runs may belong to another program or to a newer release. If they do not, they are reported as
 *     orphaned when they are due.
 */
import { INPUT_VERSION_SQL } from '../db/tables/copies.ts'
import { hash } from 'node:crypto'
import { HoldfastError } from '../base/errors/error.ts'
import { devHooks } from '../base/world/dev-hooks.ts'
import type { Database } from '../db/database.ts'
import { isHeldSql, isOwnedSql } from '../db/bucket-fence.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { toStoredText } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { selectStoredNames } from '../queue/orphans.ts'
import type { Principal } from '../model/principal.ts'
import type { Work } from '../runtime/work.ts'
import type { Workflow } from '../model/workflows/workflow.ts'
import { WORKFLOW_JOB_PREFIX } from '../model/jobs/job.ts'
import { CHILD_STATE_SQL, CHILD_STATES } from '../jobs/tables.ts'
import type { Journal } from './journal.ts'
import { MEMORY_BYTES_SQL } from './journal-size.ts'
import { CANNOT_CONTINUE, IS_PARKED_SQL } from './parking.ts'
import { type PendingEvent, decryptEvents, pendingEventsSql } from './pending-events.ts'
import { Replay, type ReplaySource } from './replay.ts'
import { findChecked, isNewCode, recordStart, type RunVersion, SAVED_BY_SQL } from './starts.ts'
import { selectArchive, toJournal } from './stored-journal.ts'
import { setErrorSql } from '../queue/error-pattern.ts'
import { quoteStoredId } from '../runtime/tenant-id.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { decrypt, isUnreadable, SHARED_ID_SQL } from '../encryption/values.ts'

/** A run that a release cannot continue. */
export interface UnfitRun {
  readonly name: string
  /** The ID with its tenant. */
  readonly id: string
  readonly problem: string
  /** True if it was parked before, so that this release makes nothing worse. */
  readonly isParked: boolean
}

/** The result of a check. It lists up to 1,000 unfit runs that are already parked, and as many others. */
export interface ReleaseCheck {
  readonly checked: number
  /** The runs that this release would park. */
  readonly unfitCount: number
  /** The runs that are already parked, and that this release does not fit either. */
  readonly parkedCount: number
  readonly unfit: readonly UnfitRun[]
}

interface Key {
  readonly tenant: string
  readonly id: string
}

interface StoredRun extends Key, Pick<ReplaySource, 'runId' | 'slotMs' | 'input' | 'version'> {
  readonly principal: Principal | null
  readonly sharedId: string | null
  readonly checkpoint: string
  readonly archive: string | null
  /** Zero unless the journal is large. */
  readonly memoryBytes: number
  readonly status: string
  readonly isParked: boolean
  readonly wakes: number
  readonly savedBy: string | null
  readonly events: readonly PendingEvent[]
}

/** The code that is checked, and the database with its runs. */
type CheckTarget = Pick<Runtime, 'database' | 'work' | 'keyring'>

/** The result of one replay. */
interface Verdict extends Pick<StoredRun, 'runId' | 'isParked' | 'savedBy'> {
  readonly jobName: string
  readonly run: RunVersion
  readonly problem: string | undefined
}

/** For each workflow: the runs to replay, the runs to choose them from per status, and the children per step. */
const SAMPLE = { runs: 1_000, candidates: 5_000, children: 10 }
/** A sample includes large journals until they have needed this much memory, one after another. */
const SAMPLE_MEMORY_BYTES = 512 * 1024 * 1024
const PAGE_RUNS = 100
const LISTED_MAX = 1_000
/** A start records this many unfinished runs of each workflow, and as many finished ones. */
const RECORDED_RUNS = 10
const TIMEOUT = { timeoutMs: 60_000 }

const candidatesSql = (status: string): string => `(
  select tenant, id, version, checkpoint->'steps'->>0 as step
  from hf.job
  where name = $1
    and status = '${status}'
    and not ${IS_PARKED_SQL}
    and ${isOwnedSql()}
  limit ${SAMPLE.candidates})`

/** Selects a sample of the runs with the name `$1` that are not parked, up to the version `$2`. */
const SELECT_SAMPLE = `(
  select tenant, id, false as "isFinished"
  from (${['scheduled', 'ready', 'running'].map(candidatesSql).join(' union all ')}) as run
  where version <= $2
  -- Take one run at each step before a second one at any step, so that the sample covers rare steps too.
  order by row_number() over (partition by split_part(step, ':', 1) order by id), id
  limit ${SAMPLE.runs}
) union all (
  -- Finished runs need not fit. They no longer change, so a later start can compare its replays with ours.
  select tenant, id, true
  from (
    select tenant, id, status, expires_at
    from hf.job
    where name = $1
    order by tenant, id
    limit ${SAMPLE.runs}) as run
  where status = 'completed'
  order by expires_at desc, id
  limit ${RECORDED_RUNS})`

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

/**
 * Selects the `StoredRun`s with the name `$1` and the `Key`s in the JSON array `$2`. It includes the archive of a large
 * journal only if that is the only key.
 */
const SELECT_RUNS = `
  select tenant, id, wakes, ${IS_PARKED_SQL} as "isParked", ${SAVED_BY_SQL} as "savedBy",
    run_id as "runId", context->'principal' as principal, context->'slotMs' as "slotMs",
    input::text, ${INPUT_VERSION_SQL} as version, checkpoint::text, status,
    ${SHARED_ID_SQL} as "sharedId",
    -- Each event increases "wakes", so the lookup is skipped for a run that has received none.
    ${pendingEventsSql('run = job.id and wakes > 0')} as events,
    ${MEMORY_BYTES_SQL} as "memoryBytes",
    case
      when checkpoint->'hasArchive' is null then null
      when ${MEMORY_BYTES_SQL} = 0 or json_array_length($2::text::json) = 1 then ${selectArchive('job.id')}
    end as archive
  from json_to_recordset($2::text::json) as given(tenant text, id uuid)
  join hf.job using (tenant, id)
  where name = $1
    and not is_canceled`

/** Selects the `Key` of the run with the name `$1` and the ID `$2`. */
const SELECT_KEY = 'select tenant, id from hf.job where name = $1 and run_id = $2'

const SELECT_WORKFLOW_NAMES = `
  select name
  from (${selectStoredNames('job')}) as stored
  where starts_with(name, '${WORKFLOW_JOB_PREFIX}')`

/** Returns 0 if the service does not declare the name. */
function declaredVersion({ jobs }: Work, jobName: string): number {
  return jobs.find(({ name }) => name === jobName)?.version ?? 0
}

/**
 * Replays stored runs. With `isSample`, it replays only those that this release would claim
 * (releases-check-only-declared-workflows).
 */
class Checker {
  readonly #database: Database
  readonly #work: Work
  readonly #isSample: boolean
  readonly #keyring: Keyring | undefined
  #largeBytes = 0

  constructor(
    { database, work, keyring }: CheckTarget,
    { isSample }: { readonly isSample: boolean },
  ) {
    this.#keyring = keyring
    this.#database = database
    this.#work = work
    this.#isSample = isSample
  }

  async query<Row>(text: string, ...params: unknown[]): Promise<Row[]> {
    const { rows } = await queryByIndex<Row>(
      { queryAll: (all) => this.#database.queryAll(all, TIMEOUT) },
      { text, params },
    )
    return rows
  }

  /** Replays runs and their completed children, which a run compensates if it fails later. */
  async *replayTrees(jobName: string, keys: readonly Key[]): AsyncGenerator<Verdict> {
    const limit = this.#isSample ? SAMPLE.children : null
    for await (const [verdict, journal] of this.#replay(jobName, keys)) {
      yield verdict
      for (const { target, key } of listUndoableChildren(journal)) {
        const children = await this.query<Key>(SELECT_CHILDREN, key, limit)
        for await (const child of this.replayTrees(target, children))
          yield { ...child, isParked: verdict.isParked }
      }
    }
  }

  /** Replays runs only to compare this code with that of another start. */
  async replayRuns(jobName: string, keys: readonly Key[]): Promise<Verdict[]> {
    const verdicts: Verdict[] = []
    for await (const [verdict] of this.#replay(jobName, keys)) verdicts.push(verdict)
    return verdicts
  }

  /** A run that cannot be decrypted says nothing about the code, so it does not keep a worker from starting. */
  #open(jobName: string, run: StoredRun): ReturnType<typeof openRun> | undefined {
    try {
      return openRun(this.#keyring, jobName, run)
    } catch (error) {
      if (this.#isSample && isUnreadable(error)) return undefined
      throw error
    }
  }

  async *#replay(
    jobName: string,
    keys: readonly Key[],
  ): AsyncGenerator<readonly [Verdict, Journal]> {
    const name = jobName.slice(WORKFLOW_JOB_PREFIX.length)
    for await (const run of this.#read(jobName, keys)) {
      const { tenant, id, runId, isParked, savedBy, wakes, input, checkpoint } = run
      const opened = this.#open(jobName, run)
      if (opened === undefined) continue
      const { journal } = opened
      const problem = await findProblem(this.#work, name, opened.run, journal)
      const digest = hash('sha256', `${id} ${wakes} ${input} ${checkpoint}`, 'base64url')
      yield [{ jobName, run: { tenant, id, digest }, runId, isParked, savedBy, problem }, journal]
    }
  }

  /** Reads runs in pages, and each large one by itself. */
  async *#read(jobName: string, keys: readonly Key[]): AsyncGenerator<StoredRun> {
    const select = (page: readonly Key[]) =>
      this.query<StoredRun>(SELECT_RUNS, jobName, JSON.stringify(page))
    for (let from = 0; from < keys.length; from += PAGE_RUNS)
      for (const run of await select(keys.slice(from, from + PAGE_RUNS))) {
        const { tenant, id, version, memoryBytes, archive } = run
        if (this.#isSample && version > declaredVersion(this.#work, jobName)) continue
        if (memoryBytes === 0 || archive !== null) yield run
        else if (!this.#isSample || this.#largeBytes < SAMPLE_MEMORY_BYTES) {
          this.#largeBytes += memoryBytes
          yield* await select([{ tenant, id }])
        }
      }
  }
}

/** @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none) */
function openRun(
  keyring: Keyring | undefined,
  name: string,
  run: StoredRun,
): { readonly run: StoredRun; readonly journal: Journal } {
  const place = { keyring, name, tenant: run.tenant, id: run.id }
  const input = decrypt(place, 'input', run.input, run.sharedId)
  return {
    run: { ...run, input, events: decryptEvents(place, run.events) },
    journal: toJournal(run.checkpoint, run.archive, place),
  }
}

function listUndoableChildren({ phase, entries }: Journal): { target: string; key: string }[] {
  if (phase.state === 'committed') return []
  return entries.flatMap(({ children, target = '', undo }) =>
    children?.mayUndo === true && undo?.state !== 'succeeded' ? { target, key: children.key } : [],
  )
}

function isUnfit({ problem }: Verdict): boolean {
  return problem !== undefined
}

function toUnfitRun(work: Work, { jobName, runId, problem = '', isParked }: Verdict): UnfitRun {
  const name = jobName.slice(WORKFLOW_JOB_PREFIX.length)
  return withCurrentName(work, { name, id: runId, problem, isParked })
}

/**
 * Replays all unfinished runs of one database, including those of newer versions. A run of a workflow that the
 * service lacks never fits, unless `others` has its stored name because it belongs to another program.
 *
 * @throws HF_DB_*
 */
export async function checkRuns(
  database: Database,
  work: Work,
  others: readonly string[],
  keyring?: Keyring,
): Promise<ReleaseCheck> {
  const checker = new Checker({ database, work, keyring }, { isSample: false })
  const result = { checked: 0, unfitCount: 0, parkedCount: 0, unfit: new Array<UnfitRun>() }
  const { rows } = await database.query<{ name: string }>(SELECT_WORKFLOW_NAMES)
  for (const { name } of rows) {
    const isMissing = declaredVersion(work, name) === 0
    if (isMissing && others.includes(name.slice(WORKFLOW_JOB_PREFIX.length))) continue
    let last: Key | undefined = { tenant: '', id: '0'.repeat(32) }
    while (last !== undefined) {
      const keys: Key[] = await checker.query(SELECT_PAGE, name, last.tenant, last.id)
      for await (const found of checker.replayTrees(name, keys)) {
        // A new name would start the same work again, even beside a run that is parked.
        const verdict = { ...found, isParked: found.isParked && !isMissing }
        result.checked += 1
        const counter = verdict.isParked ? 'parkedCount' : 'unfitCount'
        if (isUnfit(verdict) && (result[counter] += 1) <= LISTED_MAX)
          result.unfit.push(toUnfitRun(work, verdict))
      }
      last = keys.at(-1)
    }
  }
  return result
}

/** Replays one run, unless it does not exist or `work` lacks its function. @throws HF_DB_* */
export async function replayStoredRun(
  database: Database,
  work: Work,
  { name, id }: { readonly name: string; readonly id: string },
  keyring: Keyring | undefined,
): Promise<{ readonly journal: Journal; readonly replay: Replay } | undefined> {
  const workflow = work.workflows.find((each) => each.storedName === name)
  if (workflow?.run === undefined) return undefined
  const checker = new Checker({ database, work, keyring }, { isSample: false })
  const keys = await checker.query<Key>(SELECT_KEY, workflow.job.name, id)
  const [run] = await checker.query<StoredRun>(SELECT_RUNS, workflow.job.name, JSON.stringify(keys))
  if (run === undefined) return undefined
  const { journal, run: opened } = openRun(keyring, workflow.job.name, run)
  return { journal, replay: await replayOf(work, workflow, opened, journal) }
}

function replayOf(
  work: Work,
  workflow: Workflow,
  run: StoredRun,
  journal: Journal,
): Promise<Replay> {
  return Replay.of({ ...run, work, workflow, principal: run.principal ?? undefined }, journal)
}

async function findProblem(
  work: Work,
  name: string,
  run: StoredRun,
  journal: Journal,
): Promise<string | undefined> {
  const workflow = work.workflows.find((each) => each.storedName === name)
  if (workflow === undefined)
    return (
      `The workflow is not in this code's \`workflows\`. If you have renamed it, add \`storedName: '${name}'\`. ` +
      `If another program runs it, pass \`--other ${name}\``
    )
  const replay = await replayOf(work, workflow, run, journal)
  await replay.checkEvents(run.events, journal)
  // A run that has failed or completed can only be compensated. Only its stored steps must then fit the code.
  return journal.failure === undefined && run.status !== 'completed'
    ? replay.problem
    : replay.misfit
}

/** What a release that may start has found. */
interface Admission {
  /** The runs that it has to park. */
  readonly unfit: readonly Verdict[]
  readonly fitted: ReadonlyMap<Workflow, readonly RunVersion[]>
}

/**
 * Replays up to 1,000 runs of each workflow. `release` is the value of `HOLDFAST_RELEASE`.
 *
 * @throws HF_WORKFLOW_RELEASE_REFUSED (new-code-must-fit-runs); HF_DB_*
 */
export async function checkRelease(
  database: Database,
  work: Work,
  release?: string,
  keyring?: Keyring,
): Promise<Admission> {
  const checker = new Checker({ database, work, keyring }, { isSample: true })
  const fitted = new Map<Workflow, readonly RunVersion[]>()
  let verdicts: readonly Verdict[] = []
  for (const workflow of work.workflows) {
    const { name, version } = workflow.job
    const sample = await checker.query<Key & { isFinished: boolean }>(SELECT_SAMPLE, name, version)
    const keys = Map.groupBy(sample, ({ isFinished }) => isFinished)
    const unfinished: Verdict[] = []
    for await (const each of checker.replayTrees(name, keys.get(false) ?? [])) unfinished.push(each)
    const finished = await checker.replayRuns(name, keys.get(true) ?? [])
    const recorded = [unfinished, finished].flatMap((all) =>
      all.filter((each) => each.jobName === name && !isUnfit(each)).slice(0, RECORDED_RUNS),
    )
    fitted.set(
      workflow,
      recorded.map(({ run }) => run),
    )
    verdicts = verdicts.concat(unfinished)
  }
  const unfit = verdicts.filter((each) => isUnfit(each) && !each.isParked)
  for (const workflow of devHooks.acceptsAnyRelease?.() === true ? [] : work.workflows) {
    const { name } = workflow.job
    const own = unfit.filter(({ jobName }) => jobName === name)
    const [first] = own
    const unfitStarts = new Set(own.map(({ savedBy }) => savedBy))
    const fits = async (runs: readonly RunVersion[]): Promise<boolean> =>
      !(await checker.replayRuns(name, runs)).some(
        (each) => isUnfit(each) && runs.some(({ digest }) => digest === each.run.digest),
      )
    if (
      first !== undefined &&
      (await isNewCode(database, workflow, { release, unfitStarts, fits }))
    )
      throw new HoldfastError('HF_WORKFLOW_RELEASE_REFUSED', {
        detail:
          `${unfit.length} of ${verdicts.length} checked runs do not fit, ` +
          `such as '${workflow.name}' with the ID ${toStoredText(quoteStoredId(first.runId))}. ${first.problem}`,
      })
  }
  return { unfit, fitted }
}

/**
 * Parks the waiting run with the name `$1` and the ID `$2`, with the error `$3`. The queue offers the run again within
 * a minute, so that a release that fits can continue it. A locked run is left to its next attempt.
 */
const PARK = `
  update hf.job
  set status = 'parked', ${setErrorSql('$3')}, wake_at = least(wake_at, now() + interval '1 minute')
  where ${isHeldSql()}
    and ctid = any(array(
      select ctid
      from hf.job
      where name = $1
        and run_id = $2
        and status = 'scheduled'
      for no key update skip locked))`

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

/** Checks and records a service's start, and returns the ID of the record. @throws the errors of `checkRelease` */
export async function admitRelease(context: Runtime): Promise<string | undefined> {
  const { database, work, settings, onTelemetry } = context
  if (work.workflows.length === 0) return undefined
  const checked = await findChecked(database, work.workflows, settings?.release)
  const { unfit, fitted } =
    checked === undefined
      ? await checkRelease(database, work, settings?.release, context.keyring)
      : { unfit: [], fitted: checked }
  const startId = await recordStart(database, fitted, settings?.release)
  const jobs = work.workflows.map(({ job }) => job)
  await database.query(OFFER_PARKED, [
    jobs.map(({ name }) => name),
    jobs.map(({ version }) => version),
  ])
  for (const verdict of unfit.slice(0, LISTED_MAX)) {
    const { name, id, problem } = toUnfitRun(work, verdict)
    const detail = CANNOT_CONTINUE + problem
    await database.query(PARK, [verdict.jobName, id, detail])
    const run = { service: work.name, workflow: name, id, step: undefined, traceId: undefined }
    onTelemetry({ type: 'workflow', ...run, change: 'parked', detail, mayBeDeploying: true })
  }
  return startId
}

/** Replaces the stored name of a run's workflow with the name by which the service knows it. */
export function withCurrentName<Run extends { readonly name: string }>(
  { workflows }: Work,
  run: Run,
): Run {
  return {
    ...run,
    name: workflows.find(({ storedName }) => storedName === run.name)?.name ?? run.name,
  }
}
