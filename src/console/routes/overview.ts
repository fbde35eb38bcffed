/**
 * The console's routes for its first page, its charts and its groups of errors.
 */
import { WORKFLOW_JOB_PREFIX } from '../../core/model/jobs/job.ts'
import { isSubscriptionName } from '../../core/operate/overview/subscriptions.ts'
import type { WorkResults } from '../../core/worker/operations.ts'
import type { InService } from '../api/conventions.ts'
import type { OverviewRoutes } from '../api/overview.ts'
import { gather, type RouteContext } from '../context.ts'
import { assertRevision, GATHERED, type Handlers } from '../route.ts'
import { selectServices } from '../work-lists.ts'

const QUEUE = ['service', 'name']
const NAMED = { service: 'show', name: 'show' } as const
const GROUPS_MAX = 200

/** The operations word `lines` for the user, with names and IDs only. */
const BATCH = {
  next: 'show',
  revision: 'show',
  outcomes: { ids: 'show', lines: 'show', risks: 'show' },
} as const

/** The handlers by route. */
export const OVERVIEW_ROUTES: Handlers<OverviewRoutes> = {
  'GET /api/overview': {
    permission: 'view',
    parameters: QUEUE,
    withoutPayloads: {
      ...GATHERED,
      queues: {
        ...NAMED,
        problems: { kind: 'show', message: 'hide' },
        backlog: {},
        running: {},
        scheduled: {},
        lastHour: { arrived: 'show', completed: 'show', failed: 'show', errors: 'show' },
      },
      workers: { ...NAMED, release: 'show' },
      deploys: { service: 'show', release: 'show' },
    },
    async run(context, given) {
      const queue = given.optionalText('name')
      const { items, unavailable } = await gather(selectServices(context, given), async (service) =>
        inService(service, [await readOverview(context, service, queue)]),
      )
      return {
        queues: items.flatMap(({ service, queues }) => inService(service, queues)),
        workers: items.flatMap(({ service, workers }) => inService(service, workers)),
        deploys: items.flatMap(({ service, deploys }) => inService(service, deploys)),
        unavailable,
      }
    },
  },
  'GET /api/charts': {
    permission: 'view',
    parameters: [...QUEUE, 'period'],
    withoutPayloads: { points: { wait: {}, duration: {} }, deploys: { release: 'show' } },
    run: ({ read }, given) =>
      read(given.text('service'), 'jobs.charts', {
        queue: given.text('name'),
        period: given.raw('period'),
      }),
  },
  'GET /api/errors': {
    permission: 'view',
    parameters: QUEUE,
    withoutPayloads: {
      ...GATHERED,
      groups: {
        ...NAMED,
        id: 'show',
        code: 'show',
        release: 'show',
        message: 'hide',
        examples: { id: 'show', tenant: 'show', state: 'show' },
      },
    },
    async run(context, given) {
      const queue = given.optionalText('name')
      const { items, unavailable } = await gather(selectServices(context, given), async (service) =>
        inService(service, await readErrorGroups(context, service, queue)),
      )
      const byName = Map.groupBy(items, ({ service, name }) => `${service} ${name}`)
      const share = items.length <= GROUPS_MAX ? GROUPS_MAX : Math.ceil(GROUPS_MAX / byName.size)
      const groups = [...byName.values()].flatMap((each) => each.slice(0, share))
      return { groups, isCut: groups.length < items.length, unavailable }
    },
  },
  'POST /api/errors/repair': {
    permission: 'change',
    parameters: [...QUEUE, 'group', 'hasRuns', 'allow', 'dryRun', 'after', 'revision', 'reason'],
    withoutPayloads: BATCH,
    run({ change }, given) {
      assertRevision(given)
      const { name: queue, hasRuns: _, ...rest } = given.all()
      const operation = given.flag('hasRuns') === true ? 'workflows.retryGroup' : 'jobs.retryGroup'
      return change(given.text('service'), operation, { ...rest, queue })
    },
  },
  'POST /api/errors/dismiss': {
    permission: 'change',
    parameters: [...QUEUE, 'group', 'dryRun', 'after', 'revision', 'reason'],
    withoutPayloads: BATCH,
    run({ change }, given) {
      const { name: queue, ...rest } = given.all()
      return change(given.text('service'), 'jobs.dismissGroup', { ...rest, queue })
    },
  },
  'POST /api/failure/dismiss': {
    permission: 'change',
    parameters: [...QUEUE, 'id', 'tenant', 'reason'],
    withoutPayloads: { message: 'show' },
    async run({ change }, given) {
      const [service, name] = [given.text('service'), given.text('name')]
      // The ID of a run includes its tenant.
      const { tenant: _, ...run } = given.all()
      if (name.startsWith(WORKFLOW_JOB_PREFIX))
        await change(service, 'workflows.dismiss', {
          ...run,
          name: name.slice(WORKFLOW_JOB_PREFIX.length),
        })
      else await change(service, 'jobs.dismiss', given.all())
      return { message: 'The failure was dismissed.' }
    },
  },
}

/** Reads the work with one name, or else the jobs and the subscriptions. */
async function readOverview(
  { read }: RouteContext,
  service: string,
  queue: string | undefined,
): Promise<WorkResults['jobs.overview']> {
  const readSubscriptions = () => read(service, 'subscriptions.overview', { queue })
  if (queue !== undefined && isSubscriptionName(queue))
    return { queues: await readSubscriptions(), workers: [], deploys: [] }
  const jobs = await read(service, 'jobs.overview', { queue })
  if (queue !== undefined) return jobs
  return { ...jobs, queues: [...jobs.queues, ...(await readSubscriptions())] }
}

/** Like `readOverview`, for the groups of errors. */
async function readErrorGroups(
  { read }: RouteContext,
  service: string,
  queue: string | undefined,
): Promise<WorkResults['jobs.errorGroups']> {
  const ofJobs = () => read(service, 'jobs.errorGroups', { queue })
  const ofSubscriptions = () => read(service, 'subscriptions.errorGroups', { queue })
  if (queue === undefined) return [...(await ofJobs()), ...(await ofSubscriptions())]
  return isSubscriptionName(queue) ? ofSubscriptions() : ofJobs()
}

function inService<Item>(service: string, items: readonly Item[]): (Item & InService)[] {
  return items.map((item) => ({ ...item, service }))
}
