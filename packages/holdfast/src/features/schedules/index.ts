/**
 * Runs a service's cron schedules. `transitions.ts` has the rules, and `scheduler.ts` applies them.
 */
export { listSchedules, type ScheduleStatus, type Trigger, triggerSchedule } from './operations.ts'
export { schedulesFeature } from './feature.ts'
export type { ScheduleResults } from './admin-operations.ts'
