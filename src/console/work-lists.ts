/**
 * Reads one list from several services. Its cursor holds a position for each of them.
 */
import {
  addStatusCounts,
  type SearchResult,
  TIME_RANGE,
} from '../core/operate/search/operations.ts'
import type { Parameters } from '../core/operate/parameters.ts'
import type { Gathered, InService, Page } from './api/conventions.ts'
import type { JobRoutes } from './api/jobs.ts'
import { gather, type RouteContext } from './context.ts'
import { RequestError } from './request-error.ts'
import { GATHERED, type Handlers, parseJson, readPaging } from './route.ts'

/** Returns the positions in a cursor, by their source. @throws RequestError */
export function decodeCursor(cursor: string | undefined): Map<string, unknown> {
  const parsed = cursor === undefined ? {} : parseJson(Buffer.from(cursor, 'base64url').toString())
  if (typeof parsed !== 'object' || parsed === null)
    throw new RequestError(400, 'The cursor is invalid.')
  return new Map(Object.entries(parsed))
}

/** Reverses `decodeCursor`. It returns null if there are no positions. */
export function encodeCursor(positions: ReadonlyMap<string, unknown>): string | null {
  if (positions.size === 0) return null
  return Buffer.from(JSON.stringify(Object.fromEntries(positions))).toString('base64url')
}

/** Returns the service that the parameter `service` names, or else all. */
export function selectServices(
  { application }: RouteContext,
  given: Parameters,
): readonly { readonly name: string }[] {
  const name = given.optionalText('service')
  return name === undefined ? application.works : [{ name }]
}

/** Returns the handler that counts each status of a list. */
export function countsRoute(
  operation: 'jobs.counts' | 'workflows.counts',
): Handlers<JobRoutes>['GET /api/jobs/counts'] {
  return {
    permission: 'view',
    parameters: ['service', 'name', 'tenant', ...TIME_RANGE],
    payloadParameters: ['error'],
    withoutPayloads: { ...GATHERED, counts: { status: 'show' } },
    async run(context, given) {
      const { items, unavailable } = await gather(
        selectServices(context, given),
        async (service) => [await context.read(service, operation, given.all())],
      )
      const counts = Object.entries(addStatusCounts(items)).map(
        ([status, { count, isCapped }]) => ({
          status,
          count,
          isCapped: isCapped || unavailable.length > 0,
        }),
      )
      return { counts, unavailable }
    },
  }
}

/** Returns a page of jobs or runs, newest first. `search` receives the other parameters of the request. */
export async function listNewest<Item extends { readonly cursor: string }>(
  context: RouteContext,
  given: Parameters,
  search: (service: string, parameters: object) => Promise<SearchResult<Item>>,
): Promise<Page<Item & InService> & Gathered> {
  const { cursor, limit } = readPaging(given)
  const { cursor: _cursor, ...filter } = given.all()
  const positions = decodeCursor(cursor)
  const { items: pages, unavailable } = await gather(
    selectServices(context, given),
    async (service) => [
      { service, ...(await search(service, { ...filter, limit, after: positions.get(service) })) },
    ],
  )
  const all = pages.flatMap(({ service, items }) =>
    items.map((item) => Object.assign({ service }, item)),
  )
  const shown = all.toSorted((one, other) => (one.cursor < other.cursor ? 1 : -1)).slice(0, limit)
  for (const item of shown) positions.set(item.service, item.cursor)
  // A search that has stopped early continues where it has stopped, once all of its items have been shown.
  for (const { service, items, next } of pages)
    if (next !== null && shown.filter((each) => each.service === service).length === items.length)
      positions.set(service, next)
  const hasMore = all.length > limit || pages.some((page) => page.next !== null)
  return {
    items: shown,
    next: hasMore ? encodeCursor(positions) : null,
    stoppedEarly: pages.some((page) => page.stoppedEarly),
    unavailable,
  }
}
