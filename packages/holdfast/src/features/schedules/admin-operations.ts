/**
 * The operator actions on schedules.
 */
import { type AdminOperations, change, list } from '../../host/index.ts'
import { listSchedules, type ScheduleStatus, type Trigger, triggerSchedule } from './operations.ts'

/** The result of each operation. */
export interface ScheduleResults {
  'schedules.list': readonly ScheduleStatus[]
  'schedules.trigger': Trigger
}

/** The operations by name. */
export const SCHEDULE_OPERATIONS: AdminOperations<ScheduleResults> = {
  'schedules.list': list([], async ({ service, database }) => listSchedules(service, database)),
  'schedules.trigger': change(['name'], async ({ database, parameters, operator }) =>
    triggerSchedule(database, parameters.text('name'), operator),
  ),
}
