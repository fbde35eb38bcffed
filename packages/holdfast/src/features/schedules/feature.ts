/**
 * Attaches schedules to the core.
 */
import type { Feature } from '../../host/index.ts'
import { createScheduler } from './scheduler.ts'

/** Cron schedules. */
export const schedulesFeature: Feature = {
  name: 'schedules',
  attach: () => ({ createServiceWorker: createScheduler }),
}
