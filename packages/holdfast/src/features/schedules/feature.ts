/**
 * Attaches schedules to the core.
 */
import type { Feature } from '../../host/index.ts'
import { SCHEDULE_OPERATIONS } from './admin-operations.ts'
import { createScheduler } from './scheduler.ts'
import { SCHEDULE_DUE_WORK } from './simulator-sql.ts'
import { SCHEDULE_MIGRATIONS } from './tables.ts'

/** Cron schedules. */
export const schedulesFeature: Feature = {
  name: 'schedules',
  isUsedBy: ({ service }) => service.schedules.length > 0,
  migrations: SCHEDULE_MIGRATIONS,
  dueWork: SCHEDULE_DUE_WORK,
  operations: SCHEDULE_OPERATIONS,
  attach: () => ({ createServiceWorker: createScheduler }),
}
