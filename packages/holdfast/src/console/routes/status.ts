/**
 * The console's routes for its own state.
 */
import { WORKFLOW_JOB_PREFIX } from '../../core/model/jobs/job.ts'
import { listOverrides } from './overrides.ts'
import type { StatusRoutes, ConsoleStatus } from '../api/status.ts'
import { gather, type RouteContext } from '../context.ts'
import type { Handlers } from '../route.ts'

const LATE_MS = 60_000

/** The handlers by route. */
export const STATUS_ROUTES: Handlers<StatusRoutes> = {
  'GET /api/status': {
    permission: 'view',
    parameters: [],
    withoutPayloads: {
      system: 'show',
      mode: 'show',
      actor: 'show',
      services: 'show',
      unusedPages: 'show',
      counts: {},
    },
    run: describeStatus,
  },
}

async function describeStatus(context: RouteContext): Promise<ConsoleStatus> {
  const { application, user, clock, read } = context
  const queues = await gather(application.works, (service) => read(service, 'jobs.queues'))
  const letters = await gather(application.works, (service) => read(service, 'deadLetters.count'))
  const { runs = [], jobs = [] } = Object.groupBy(queues.items, ({ job }) =>
    job.startsWith(WORKFLOW_JOB_PREFIX) ? 'runs' : 'jobs',
  )
  return {
    system: application.name,
    mode: 'database',
    isReadOnly: !user.canChange,
    canReadPayloads: user.canReadPayloads,
    actor: user.name,
    nowAtMs: clock.wallMs(),
    services: application.works.map(({ name }) => name),
    unusedPages: [],
    counts: {
      deadLetters: letters.items.reduce((sum, { count }) => sum + count, 0),
      stuckWorkflows: runs.reduce((sum, { stuck, parked }) => sum + stuck + parked, 0),
      lateQueues: jobs.filter(({ stuck, ageMs }) => stuck > 0 || ageMs > LATE_MS).length,
      overrides: (await listOverrides(context)).items.length,
    },
  }
}
