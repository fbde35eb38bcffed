/**
 * The routes that browse streams. The instance redacts payloads and states for a read-only token.
 */
import { parseDateMs } from 'holdfast/internal'
import type { Handlers } from './route.ts'

const PAGE_SIZE = 50
const STREAM = ['service', 'stream', 'tenant', 'id']

/** The handlers by route. */
export const STREAM_ROUTES: Pick<
  Handlers<'GET'>,
  `GET /api/stream/${'ids' | 'events' | 'state'}`
> = {
  'GET /api/stream/ids': {
    parameters: ['service', 'stream', 'afterTenant', 'afterId'],
    run: async ({ fleet }, given) => {
      const found = await fleet.read(given.text('service'), 'streams.list', {
        ...given.all(),
        limit: PAGE_SIZE + 1,
      })
      const items = found
        .slice(0, PAGE_SIZE)
        .map((each) =>
          Object.assign(each, { erasedAtMs: parseDateMs(each.erasedAt ?? '') ?? null }),
        )
      return { items, hasMore: found.length > PAGE_SIZE }
    },
  },
  'GET /api/stream/events': {
    parameters: [...STREAM, 'after'],
    run: async ({ fleet }, given) => {
      const page = { ...given.all(), limit: PAGE_SIZE }
      const { version, events } = await fleet.read(given.text('service'), 'streams.events', page)
      return { version, events: [...events] }
    },
  },
  'GET /api/stream/state': {
    parameters: [...STREAM, 'version'],
    run: async ({ fleet }, given) =>
      fleet.read(given.text('service'), 'streams.state', given.all()),
  },
}
