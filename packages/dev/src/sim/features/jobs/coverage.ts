/**
 * Job coverage: which cases were observed at each commit of each job.
 *
 * A job does not declare its commits, so only the first and those that a run has reached are listed.
 */
import { addRows, type CaseCoverage } from '../case-coverage.ts'

/** The cases, in the order in which they are reported. */
export const JOB_CASES = ['crash-before', 'crash-after', 'pause', 'cancel'] as const

/** Something that can happen to a job at a commit, and that the simulator forces. */
export type JobCase = (typeof JOB_CASES)[number]

/** This commit and all later ones share a row. */
export const COMMIT_ROWS_MAX = 8

/** How one commit of a job was tested. A checkpoint, a transaction and the completion are commits. */
export interface JobCommitCoverage {
  /** Such as `reports#export`, or `orders:checkout/charge` for a workflow's `run` step. */
  readonly job: string
  /** The position among the job's commits, from 1 to 8. The last includes all later ones. */
  readonly commit: number
  /** How often a job used its database on the way to this commit, or to make it. */
  readonly attempts: number
  readonly cases: readonly CaseCoverage<JobCase>[]
}

/** Adds up the coverage of several runs. */
export function sumJobCoverage(rows: readonly JobCommitCoverage[]): readonly JobCommitCoverage[] {
  const byCommit = Map.groupBy(rows, ({ job, commit }) => `${job} ${commit}`)
  return [...byCommit.values()].map((own) => own.reduce(addRows))
}
