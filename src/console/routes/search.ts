/**
 * The console's search, which runs each method of `text-search.ts` on the jobs and the runs of each service.
 */
import { createdAtMsOf } from '../../core/operate/search/search.ts'
import { SEARCH_METHODS } from '../../core/operate/search/text-search.ts'
import type { Parameters } from '../../core/operate/parameters.ts'
import type { SearchPage, SearchRoutes } from '../api/search.ts'
import { gather, type RouteContext } from '../context.ts'
import { GATHERED, type Handlers } from '../route.ts'
import { decodeCursor, encodeCursor } from '../work-lists.ts'
import { JOB_SUMMARY } from './jobs.ts'
import { RUN_SUMMARY } from './workflows.ts'

/** The handlers by route. */
export const SEARCH_ROUTES: Handlers<SearchRoutes> = {
  'GET /api/search': {
    permission: 'view',
    parameters: ['q', 'cursor'],
    withoutPayloads: { ...GATHERED, jobs: JOB_SUMMARY, runs: RUN_SUMMARY, next: 'show' },
    run: search,
  },
}

async function search({ application, read }: RouteContext, given: Parameters): Promise<SearchPage> {
  const [text, cursor] = [given.text('q').trim(), given.optionalText('cursor')]
  const found: Pick<SearchPage, 'jobs' | 'runs'> = { jobs: [], runs: [] }
  // A source keeps its position until it has been searched to its end, so one that fails is tried again.
  const positions = decodeCursor(cursor)
  const { items: reached, unavailable } = await gather(application.works, async (service) => {
    const sources = SEARCH_METHODS.flatMap((by) =>
      (['jobs', 'workflows'] as const).map((kind) => ({
        by,
        kind,
        key: `${service} ${kind} ${by}`,
      })),
    )
    if (cursor === undefined) for (const { key } of sources) positions.set(key, null)
    const times: number[] = []
    for (const { by, kind, key } of sources.filter((each) => positions.has(each.key))) {
      const after = positions.get(key) ?? undefined
      const { items, next } = await read(service, `${kind}.find`, { text, by, after })
      for (const item of items)
        if ('steps' in item) found.runs.push({ service, ...item })
        else found.jobs.push({ service, ...item })
      if (next === null) positions.delete(key)
      else positions.set(key, next)
      if (next !== null && by === 'content') times.push(createdAtMsOf(next))
    }
    return times
  })
  const reachedAtMs = reached.length === 0 ? null : Math.max(...reached)
  return { ...found, next: encodeCursor(positions), reachedAtMs, unavailable }
}
