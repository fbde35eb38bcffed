/**
 * The types of the console's search.
 */
import type { Gathered, Route } from './conventions.ts'
import type { JobSummary } from './jobs.ts'
import type { WorkflowSummary } from './workflows.ts'

/** The parameters and the response of each route. */
export interface SearchRoutes {
  /** It reads many rows, so no page repeats it by itself. */
  'GET /api/search': Route<{ q: string; cursor?: string }, SearchPage>
}

/** What one part of a search has found. An item can appear more than once. */
export interface SearchPage extends Gathered {
  readonly jobs: JobSummary[]
  readonly runs: WorkflowSummary[]
  /** The `cursor` that continues the search, or null if everything was searched. */
  readonly next: string | null
  /** The inputs and keys of work that was created earlier have not all been searched. */
  readonly reachedAtMs: number | null
}
