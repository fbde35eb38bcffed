/**
 * The console's routes for schedules.
 */
import { parseDateMs } from '../../core/base/world/timestamp.ts'
import type { Parameters } from '../../core/operate/parameters.ts'
import type { ScheduleRoutes } from '../api/schedules.ts'
import { gather, type RouteContext } from '../context.ts'
import { keepCode } from '../redaction.ts'
import { GATHERED, type Handlers } from '../route.ts'
import { decodeCursor, encodeCursor } from '../work-lists.ts'

/** The handlers by route. */
export const SCHEDULE_ROUTES: Handlers<ScheduleRoutes> = {
  'GET /api/schedules': {
    permission: 'view',
    parameters: ['text', 'status', 'cursor'],
    withoutPayloads: {
      ...GATHERED,
      next: 'show',
      items: {
        lastWork: { name: 'show', id: 'show' },
        missedWork: { name: 'show', id: 'show' },
        service: 'show',
        name: 'show',
        tenant: 'show',
        id: 'show',
        cron: 'show',
        timeZone: 'show',
        status: 'show',
        unfinishedJob: 'show',
        declared: { cron: 'show', timeZone: 'show' },
        lastError: keepCode,
      },
    },
    run: listSchedules,
  },
  'POST /api/schedule/trigger': {
    permission: 'change',
    parameters: ['service', 'name', 'tenant', 'id', 'requestId', 'reason'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      const parameters = { ...given.all(), requestId: given.text('requestId') }
      await context.change(given.text('service'), 'schedules.trigger', parameters)
      return { message: 'A run of the schedule is enqueued.' }
    },
  },
}

/** Returns a page of the schedules of each service. */
async function listSchedules(
  { application, read }: RouteContext,
  given: Parameters,
): Promise<ScheduleRoutes['GET /api/schedules']['response']> {
  const [text, cursor] = [given.optionalText('text'), given.optionalText('cursor')]
  const needsAttention = given.oneOf('status', ['failing']) !== undefined
  const positions = decodeCursor(cursor)
  const services = application.works.filter(
    ({ name }) => cursor === undefined || positions.has(name),
  )
  let stoppedEarly = false
  const { items, unavailable } = await gather(services, async (service) => {
    const after = positions.get(service)
    const page = await read(service, 'schedules.search', { text, needsAttention, after })
    if (page.next === null) positions.delete(service)
    else positions.set(service, page.next)
    stoppedEarly ||= page.stoppedEarly
    return page.items
  })
  const schedules = items.map(({ nextAt, lastAt, ...schedule }) => ({
    ...schedule,
    nextAtMs: parseDateMs(nextAt ?? '') ?? null,
    lastAtMs: parseDateMs(lastAt ?? '') ?? null,
  }))
  return { items: schedules, next: encodeCursor(positions), stoppedEarly, unavailable }
}
