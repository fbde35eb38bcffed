/**
 * The types of the console's routes for its first page, its charts and its groups of errors. A `name` is the stored
 * one: that of a job, `workflow:NAME` or `@SCHEDULE`. That of a subscription is `SUBSCRIBER<GROUP.EVENT`.
 */
import type { WorkResults as Results } from '../../core/worker/operations.ts'
import type { Change, ChangeResult, Gathered, InService, Revised, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface OverviewRoutes {
  'GET /api/overview': Route<Partial<QueueName>, Overview>
  'GET /api/charts': Route<QueueName & { period?: 'hour' | 'day' | 'week' }, QueueCharts>
  /** `isCut` is true if smaller groups were left out. The largest group of each name is always listed. */
  'GET /api/errors': Route<Partial<QueueName>, { groups: ErrorGroup[]; isCut: boolean } & Gathered>
  /** Runs one batch. Repeat it with `next` as `after` until that is null. */
  'POST /api/errors/repair': Route<GroupRepairRequest, GroupRepair>
  /** Has the batches of a repair. It needs a `reason`, except in a dry run. */
  'POST /api/errors/dismiss': Route<Omit<GroupRepairRequest, 'hasRuns' | 'allow'>, GroupRepair>
  /** Dismisses one job or run. It needs a `reason`, and the `tenant` of a job that has one. */
  'POST /api/failure/dismiss': Route<
    QueueName & Change & { id: string; tenant?: string },
    ChangeResult
  >
}

/** Selects the work with one name. */
export interface QueueName extends InService {
  readonly name: string
}

/** The state of all work, or of that with one name. */
export interface Overview extends Gathered {
  readonly queues: QueueOverview[]
  readonly workers: (Results['jobs.overview']['workers'][number] & InService)[]
  readonly deploys: (Results['jobs.overview']['deploys'][number] & InService)[]
}

/** The present state of one name. */
export type QueueOverview = Results['jobs.overview']['queues'][number] & InService

/** The charts of one name. */
export type QueueCharts = Results['jobs.charts']

/** The work with one name whose errors differ only in IDs and numbers. */
export type ErrorGroup = Results['jobs.errorGroups'][number] & InService

/** Repairs a part of a group. */
export interface GroupRepairRequest extends QueueName, Change, Revised {
  /** The `id` of the group. */
  readonly group: string
  /** As in the group. Without it, runs and their failed jobs are left out. */
  readonly hasRuns?: boolean
  /** The risks that the operator accepts, as with `--allow`. */
  readonly allow?: readonly string[]
  readonly dryRun?: boolean
  readonly after?: string
}

/** What a batch has done, or would do. */
export type GroupRepair = Results['jobs.retryGroup']
