/**
 * The types of the console's routes for schedules.
 */
import type { WorkResults as Results } from '../../core/worker/operations.ts'
import type { Change, ChangeResult, Gathered, Page, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface ScheduleRoutes {
  /** `failing` includes those that are overdue or undeclared. */
  'GET /api/schedules': Route<
    { text?: string; status?: 'failing'; cursor?: string },
    Page<Schedule> & Gathered
  >
  /** `requestId` is a random text. A second request with the same one is refused. */
  'POST /api/schedule/trigger': Route<
    { service: string; name: string; tenant?: string; id?: string; requestId: string } & Change,
    ChangeResult
  >
}

/** A schedule and its progress. */
export interface Schedule extends Omit<
  Results['schedules.search']['items'][number],
  'nextAt' | 'lastAt'
> {
  readonly nextAtMs: number | null
  /** The most recent slot that was enqueued. */
  readonly lastAtMs: number | null
}
