/**
 * The types of the console's routes for jobs.
 */
import type { WorkResults as Results } from '../../core/worker/operations.ts'
import type {
  Change,
  ChangeResult,
  Gathered,
  InService,
  Page,
  Paging,
  Revised,
  Route,
} from './conventions.ts'

/** The parameters and the response of each route. */
export interface JobRoutes {
  'GET /api/jobs': Route<Partial<JobSelection> & Paging, WorkList<JobSummary>>
  'GET /api/jobs/counts': Route<ListFilter, ListCounts>
  /** The job's `tenant` is optional, and makes the lookup cheaper. */
  'GET /api/job': Route<{ service: string; name: string; id: string; tenant?: string }, JobDetails>
  'POST /api/jobs/retry': Route<JobChange & JobRepair & Revised, ChangeResult & Revised>
  'POST /api/jobs/cancel': Route<JobChange & Revised, ChangeResult & Revised>
}

/** What a list of jobs or runs can be filtered by, apart from a status. */
export interface ListFilter {
  readonly service?: string
  readonly name?: string
  readonly tenant?: string
  /** A part of the last error. */
  readonly error?: string
  /** A time in ISO 8601, with an offset. */
  readonly createdAfter?: string
  readonly createdBefore?: string
}

/** The length of a list for each status, and under `all` for none. */
export interface ListCounts extends Gathered {
  readonly counts: readonly (Results['jobs.counts'][string] & { readonly status: string })[]
}

/** Selects jobs in one queue. */
export interface JobSelection extends ListFilter {
  readonly service: string
  readonly name: string
  readonly id?: string
  readonly status?: string
}

/** One line of a list of jobs. */
export type JobSummary = Results['jobs.list'][number] & InService

/** Everything that is stored about a job, why it waits, and what has become of it. `explanation` has no payloads. */
export type JobDetails = Results['jobs.show'] & InService & { readonly explanation: string }

/** An attempt of a job or a step that has not succeeded. */
export type FailedAttempt = JobDetails['history'][number]

/** One thing that a job or a run waits for. */
export type WaitReason = JobDetails['waitsFor'][number]

/** A page of jobs or runs, newest first. */
export interface WorkList<Item> extends Page<Item>, Gathered {
  /** The names by which the list can be filtered. */
  readonly names: string[]
}

/** It needs either `id` or `all`. With `dryRun`, the message says how many jobs would change. */
export interface JobChange extends JobSelection, Change {
  readonly all?: boolean
  readonly dryRun?: boolean
}

/** The options are those of `holdfast jobs retry`. `result` is JSON text. */
export interface JobRepair {
  readonly allow?: readonly string[]
  readonly assume?: 'succeeded' | 'failed'
  readonly result?: string
}
