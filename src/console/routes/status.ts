/**
 * The console's routes for its own state.
 */
import { listOverrides } from './overrides.ts'
import type { StatusRoutes, ConsoleStatus } from '../api/status.ts'
import { gather, type RouteContext } from '../context.ts'
import { GATHERED, type Handlers } from '../route.ts'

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
  'GET /api/errors/count': {
    permission: 'view',
    parameters: [],
    withoutPayloads: GATHERED,
    async run({ application, read }) {
      const { items, unavailable } = await gather(application.works, async (service) => [
        await read(service, 'jobs.errorCount'),
        await read(service, 'subscriptions.errorCount'),
      ])
      return { count: items.reduce((sum, each) => sum + each, 0), unavailable }
    },
  },
}

async function describeStatus(context: RouteContext): Promise<ConsoleStatus> {
  const { application, user, clock, read } = context
  const letters = await gather(application.works, (service) => read(service, 'deadLetters.count'))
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
      overrides: (await listOverrides(context)).items.length,
    },
  }
}
