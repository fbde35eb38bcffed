/**
 * The routes that every console has. Each group has its types in `api` and its handlers in `routes`.
 */
import type { AuditRoutes } from './api/audit.ts'
import type { DeadLetterRoutes } from './api/dead-letters.ts'
import type { JobRoutes } from './api/jobs.ts'
import type { OverrideRoutes } from './api/overrides.ts'
import type { OverviewRoutes } from './api/overview.ts'
import type { ScheduleRoutes } from './api/schedules.ts'
import type { SearchRoutes } from './api/search.ts'
import type { StatusRoutes } from './api/status.ts'
import type { WorkflowRoutes } from './api/workflows.ts'
import type { Handlers } from './route.ts'
import { AUDIT_ROUTES } from './routes/audit.ts'
import { DEAD_LETTER_ROUTES } from './routes/dead-letters.ts'
import { JOB_ROUTES } from './routes/jobs.ts'
import { OVERRIDE_ROUTES } from './routes/overrides.ts'
import { OVERVIEW_ROUTES } from './routes/overview.ts'
import { SCHEDULE_ROUTES } from './routes/schedules.ts'
import { SEARCH_ROUTES } from './routes/search.ts'
import { STATUS_ROUTES } from './routes/status.ts'
import { WORKFLOW_ROUTES } from './routes/workflows.ts'

/** The parameters and the response of each route. */
export type WorkRoutes = AuditRoutes &
  DeadLetterRoutes &
  JobRoutes &
  OverrideRoutes &
  OverviewRoutes &
  ScheduleRoutes &
  SearchRoutes &
  StatusRoutes &
  WorkflowRoutes

/** The handlers by route. */
export const ROUTES: Handlers<WorkRoutes> = {
  ...AUDIT_ROUTES,
  ...DEAD_LETTER_ROUTES,
  ...JOB_ROUTES,
  ...OVERRIDE_ROUTES,
  ...OVERVIEW_ROUTES,
  ...SCHEDULE_ROUTES,
  ...SEARCH_ROUTES,
  ...STATUS_ROUTES,
  ...WORKFLOW_ROUTES,
}
