/**
 * The operator actions on schedules.
 */
import { type AdminOperations, change, list, type OperationCall } from '../../host/index.ts'
import { HoldfastError } from '../../base/errors/index.ts'
import {
  backfillSchedule,
  listSchedules,
  type ScheduleStatus,
  setPaused,
  type Trigger,
  triggerSchedule,
} from './operations.ts'

/** The result of each operation. */
export interface ScheduleResults {
  'schedules.list': readonly ScheduleStatus[]
  'schedules.trigger': Trigger
  'schedules.pause': { readonly isChanged: boolean }
  'schedules.resume': { readonly isChanged: boolean }
  'schedules.backfill': { readonly slots: number }
}

/** The operations by name. */
export const SCHEDULE_OPERATIONS: AdminOperations<ScheduleResults> = {
  'schedules.list': list([], async ({ service, database }) => listSchedules(service, database)),
  'schedules.trigger': change(['name'], async (call) =>
    triggerSchedule(call.database, declaredName(call), call.operator),
  ),
  'schedules.pause': change(['name'], async (call) =>
    setPaused(call.database, declaredName(call), true, call.operator),
  ),
  'schedules.resume': change(['name'], async (call) =>
    setPaused(call.database, declaredName(call), false, call.operator),
  ),
  'schedules.backfill': change(['name', 'from', 'to'], async (call) => {
    const period = { fromMs: call.parameters.time('from'), toMs: call.parameters.time('to') }
    return backfillSchedule(call.database, declaredName(call), period, call.operator)
  }),
}

/** The row of a removed schedule remains, and a change to it would take effect after a rollback. */
function declaredName({ service, parameters }: OperationCall): string {
  const name = parameters.text('name')
  if (service.schedules.some((each) => each.name === name)) return name
  throw new HoldfastError('HF_USAGE', {
    detail: `the service '${service.name}' declares no schedule with this name`,
  })
}
