/**
 * The operator actions behind the console's first page, its charts and its groups of errors (ADR 0129).
 *
 * What is wrong comes from the rows of the work, and only charts and trends come from the statistics. `queue` is a
 * stored name: that of a job, `workflow:NAME` or `@SCHEDULE`. Only a `message` is a payload.
 */
import type { Database } from '../../db/database.ts'
import type { Job } from '../../model/jobs/job.ts'
import { findOrphanedWork, ORPHAN_SCAN_ROWS } from '../../queue/orphans.ts'
import { measureQueues } from '../../queue/measure.ts'
import {
  type AdminOperations,
  change,
  list,
  onEachDatabase,
  type OperationCall,
  read,
} from '../../operate/operation.ts'
import { listPausedTargets } from '../../operate/overrides/operations.ts'
import type { ErrorState } from '../../jobs/failures.ts'
import { JOB_ORPHANS } from '../../jobs/orphans.ts'
import { storedTargetOf } from '../search/wait-facts.ts'
import { addCounts, type BoundedCount } from '../search/bounded-reads.ts'
import { type Backlog, type ChartPoint, readStatistics, toBacklog, toPoints } from './charts.ts'
import { dismissGroup } from './dismissal.ts'
import { countErrors, type ErrorGroup, findErrorGroups, mergeErrorGroups } from './error-groups.ts'
import { readSalt } from './group-id.ts'
import { countFailingSchedules } from './failing-schedules.ts'
import { GROUP_PARAMETERS, type GroupRepair, repairGroup } from './group-repair.ts'
import { PERIODS } from './intervals.ts'
import { type Deploy, listDeploys, listProcesses, type LiveWorker } from './processes.ts'

/** Something that is wrong with the work of one name. A capped count can be 0, if all that was read is in order. */
export interface WorkProblem extends BoundedCount {
  /** Work is `stuck` after ten minutes of retries, and `orphaned` if it is due and no live worker declares it. */
  readonly kind: ErrorState | 'compensated' | 'stuck' | 'orphaned' | 'schedules'
  /** The time of the latest error, if that is known. */
  readonly lastAtMs: number | null
  readonly message: string | null
}

/** The present state of one name. */
export interface QueueOverview {
  readonly name: string
  readonly problems: readonly WorkProblem[]
  /** True if an override pauses it for all tenants. */
  readonly isPaused: boolean
  readonly backlog: Backlog
  /** How long the oldest item that is due has waited. */
  readonly ageMs: number
  readonly running: BoundedCount
  /** The items that wait for a time, an event, a retry or an earlier job. */
  readonly scheduled: BoundedCount
  /** A count for each minute, oldest first. `errors` counts failed attempts. */
  readonly lastHour: Readonly<
    Record<'arrived' | 'completed' | 'failed' | 'errors', readonly number[]>
  >
}

/** The charts of one name. */
export interface QueueCharts {
  readonly widthMs: number
  readonly points: readonly ChartPoint[]
  readonly deploys: readonly Deploy[]
  /** Set if too much has arrived since a worker last counted. Some arrivals before this time are then missing. */
  readonly cutAtMs: number | null
}

/** The result of each operation. */
export interface OverviewResults {
  'jobs.overview': {
    readonly queues: readonly QueueOverview[]
    readonly workers: readonly LiveWorker[]
    /** The latest ten, oldest first. */
    readonly deploys: readonly Deploy[]
  }
  'jobs.charts': QueueCharts
  /** Largest first. */
  'jobs.errorGroups': readonly ErrorGroup[]
  'jobs.retryGroup': GroupRepair
  'jobs.dismissGroup': GroupRepair
}

/** The operations by name. */
export const OVERVIEW_OPERATIONS: AdminOperations<OverviewResults> = {
  'jobs.overview': {
    ...read(['queue'], readOverview),
    withoutTables: { queues: [], workers: [], deploys: [] },
  },
  'jobs.charts': read(['queue', 'period'], readCharts),
  'jobs.errorGroups': list(['queue'], async (call) => {
    const [name, salt] = [call.parameters.optionalText('queue'), await readSalt(call.database)]
    const groups = await onEachDatabase(call, (each) => findErrorGroups(each, name, salt))
    return mergeErrorGroups(groups.flat()).map((each) => redact(call, each))
  }),
  'jobs.retryGroup': change([...GROUP_PARAMETERS, 'allow'], (call) => repairGroup(call)),
  'jobs.dismissGroup': change(GROUP_PARAMETERS, dismissGroup),
}

const MEASURE_MS = 15_000

/** `measureQueues` and `findOrphanedWork` stop at the same number of rows. */
const toCount = (count: number): BoundedCount => ({ count, isCapped: count >= ORPHAN_SCAN_ROWS })

function redact<Item extends { readonly message: string | null }>(
  call: OperationCall,
  item: Item,
): Item {
  return call.canReadPayloads ? item : { ...item, message: null }
}

/** Runs its statements one after the other, so that it needs only one connection. */
async function readShard(declared: readonly Job[], database: Database, queue: string | undefined) {
  const measured = await measureQueues(database, 'job', declared, MEASURE_MS)
  const problems: (WorkProblem & { readonly name: string })[] = []
  for (const each of await countErrors(database, queue))
    problems.push({ ...each, kind: each.state })
  for (const { name, stuck, lastError } of measured)
    problems.push({ name, kind: 'stuck', ...toCount(stuck), lastAtMs: null, message: lastError })
  for (const { name, count } of await findOrphanedWork(database, [JOB_ORPHANS]))
    problems.push({ name, kind: 'orphaned', ...toCount(count), lastAtMs: null, message: null })
  for (const each of await countFailingSchedules(database, queue))
    problems.push({ ...each, kind: 'schedules', lastAtMs: null })
  return { measured, problems, statistics: await readStatistics(database, 'hour', queue) }
}

/** Combines the problems of one name from all shards. */
export function mergeProblems(problems: readonly WorkProblem[]): WorkProblem[] {
  const latestFirst = problems.toSorted((one, other) => (other.lastAtMs ?? 0) - (one.lastAtMs ?? 0))
  return Array.from(
    Map.groupBy(latestFirst, ({ kind }) => kind),
    ([kind, parts]) => ({
      kind,
      ...addCounts(parts),
      lastAtMs: parts[0]?.lastAtMs ?? null,
      message: parts[0]?.message ?? null,
    }),
  )
}

async function readOverview(call: OperationCall): Promise<OverviewResults['jobs.overview']> {
  const queue = call.parameters.optionalText('queue')
  const paused = await listPausedTargets(call)
  const isPaused = (name: string): boolean => paused.includes(storedTargetOf(call.work.name, name))
  // A schedule that starts a job or a run never has work under its own name. So a schedule is listed only when it
  // has such work, has a problem or is paused.
  const declared = call.work.jobs.filter(
    ({ name, schedule }) => schedule === undefined || isPaused(name),
  )
  const shards = await onEachDatabase(call, (each) => readShard(declared, each, queue))
  const statistics = shards.map((each) => each.statistics)
  const measured = Map.groupBy(
    shards.flatMap((each) => each.measured),
    ({ name }) => name,
  )
  const problems = Map.groupBy(
    shards.flatMap((each) => each.problems).filter(({ count, isCapped }) => count > 0 || isCapped),
    ({ name }) => name,
  )
  const sampled = statistics.flatMap(({ samples }) => Array.from(samples.keys()))
  const names =
    queue === undefined ? new Set([...measured.keys(), ...problems.keys(), ...sampled]) : [queue]
  const queues = [...names].toSorted().map((name): QueueOverview => {
    const [counts, points] = [measured.get(name) ?? [], toPoints(statistics, name)]
    const waiting = addCounts(
      counts.flatMap(({ scheduled, blocked }) => [toCount(scheduled), toCount(blocked)]),
    )
    const overdue = statistics.reduce(
      (sum, { samples }) => sum + (samples.get(name)?.overdue ?? 0),
      0,
    )
    return {
      name,
      problems: mergeProblems(problems.get(name) ?? []).map((each) => redact(call, each)),
      isPaused: isPaused(name),
      backlog: toBacklog(statistics, name, points),
      ageMs: Math.max(0, ...counts.map(({ ageMs }) => ageMs)),
      running: addCounts(counts.map(({ running }) => toCount(running))),
      scheduled: { ...waiting, count: Math.max(0, waiting.count - overdue) },
      lastHour: {
        arrived: points.map(({ arrived }) => arrived),
        completed: points.map(({ completed }) => completed),
        failed: points.map(({ failed }) => failed),
        errors: points.map(({ errors }) => errors),
      },
    }
  })
  const { workers, deploys } = await listProcesses(call.database, queue)
  return { queues, workers, deploys: deploys.slice(-10) }
}

async function readCharts(call: OperationCall): Promise<QueueCharts> {
  const name = call.parameters.text('queue')
  const period = call.parameters.oneOf('period', ['hour', 'day', 'week']) ?? 'hour'
  const shards = await onEachDatabase(call, (each) => readStatistics(each, period, name))
  const points = toPoints(shards, name)
  const deploys = await listDeploys(call.database, name)
  return {
    widthMs: PERIODS[period].widthMs,
    points,
    deploys: deploys.filter(({ atMs }) => atMs >= (points[0]?.atMs ?? 0)),
    cutAtMs: Math.max(...shards.map(({ samples }) => samples.get(name)?.cutAtMs ?? 0)) || null,
  }
}
