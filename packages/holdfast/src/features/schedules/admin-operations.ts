/**
 * The operator actions on schedules.
 */
import { type AdminOperations, change, list } from '../../host/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import { listSchedules, type ScheduleStatus, type Trigger, triggerSchedule } from './operations.ts'

/** The result of each operation. */
export interface ScheduleResults {
  'schedules.list': readonly ScheduleStatus[]
  'schedules.trigger': Trigger
}

/** The operations by name. */
export const SCHEDULE_OPERATIONS: AdminOperations<ScheduleResults> = {
  'schedules.list': list([], async ({ service, database }) => listSchedules(service, database)),
  'schedules.trigger': change(['name'], async ({ service, database, parameters, operator }) => {
    const name = parameters.text('name')
    // The row of a removed schedule remains, and a run that is requested now would happen after a rollback.
    if (!service.schedules.some((each) => each.name === name))
      throw new HoldfastError('HF_USAGE', {
        detail: `the service '${service.name}' declares no schedule with this name`,
      })
    return triggerSchedule(database, name, operator)
  }),
}
