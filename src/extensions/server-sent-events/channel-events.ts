/**
 * Sends the events of a channel to one client.
 *
 * Invariant: each event directly follows the last one that the client received. If that cannot be
 * proved, the client gets a `reload` event and continues after the channel's newest event.
 */
import { OPTIMIZATION_FENCE } from '../../core/db/planner-hints.ts'
import type { EventStreamRequest } from '../../services/context/event-stream.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { RETENTION_MS } from './tables.ts'
import { EVENT_BYTES_MAX, toWaitOptions, placeOfChannel } from './values.ts'
import { formatRetry } from '../../core/watch/server-sent-events.ts'
import type { Lookup, Watcher } from '../../core/watch/watcher.ts'
import { UNASSIGNED_BUCKET } from '../../core/db/tables/buckets.ts'
import { decrypt } from '../../core/encryption/values.ts'

/** The position in a channel that has no events. Any other position is the ID of an event. */
const EMPTY = '0'

/** A position that no channel has. */
const UNKNOWN = '-1'

const PAGE_EVENTS = 32

/** The newest position of a channel, and the events after the client's last one, if that still exists. */
export interface Page {
  readonly newest: string
  readonly events: readonly { readonly id: string; readonly data: string }[]
}

const EVENT_ID = `number || '.' || (extract(epoch from pushed_at) * 1000000)::bigint`
const SEEN_NUMBER = `split_part(seen, '.', 1)::bigint`

/** Finds the channels whose newest position is not the one that was seen. A page is at most as large as one event can be. */
export const CHANNEL_LOOKUP: Lookup = {
  columns: 'seen text',
  select: `
    select json_build_object('newest', newest, 'events', array(
      select json_build_object('id', ${EVENT_ID}, 'data', data) from (
        select *, sum(octet_length(data)) over (order by number) as bytes from hf.pushed_event
        where channel = wanted.id and number > ${SEEN_NUMBER} and (seen = '${EMPTY}' or
          seen = (select ${EVENT_ID} from hf.pushed_event where channel = wanted.id and number = ${SEEN_NUMBER}))
        order by number limit ${PAGE_EVENTS}) as page
      where bytes <= greatest(${EVENT_BYTES_MAX}, octet_length(data)) order by number))
    from (select coalesce((select ${EVENT_ID} from hf.pushed_event where channel = wanted.id order by number desc limit 1),
      '${EMPTY}') as newest ${OPTIMIZATION_FENCE}) as head
    where newest <> seen`,
}

/** Yields the body of a connection to the channel with this ID. */
export async function* channelEvents(
  context: ServiceContext,
  watcher: Watcher<Page>,
  id: string,
  request: EventStreamRequest,
): AsyncGenerator<string> {
  const { lastEventId = '' } = request
  const { bucket = UNASSIGNED_BUCKET, world } = context
  const options = { ...toWaitOptions(request), isLikely: true }
  const emptyPrefix = `empty.${id.slice(0, 8)}.${context.bucket ?? ''}.`
  const nowMs = (): number => Math.floor(context.world.clock.wallMs())
  let seen = parsePosition(lastEventId, emptyPrefix, nowMs())
  // The ID is repeated because some clients forget it after a block that has none.
  if (seen !== UNKNOWN) yield `${formatRetry(world.random)}id: ${lastEventId}\n\n`
  for (;;) {
    const page = await watcher.wait({ id, bucket, seen }, options)
    if (page === undefined) return
    const events = eventsAfter(seen, page)
    seen = events.at(-1)?.id ?? page.newest
    if (events.length === 0) {
      const eventId = seen === EMPTY ? emptyPrefix + nowMs() : seen
      yield `${formatRetry(world.random)}event: reload\nid: ${eventId}\ndata: {}\n\n`
    }
    for (const event of events) {
      const data = decrypt(placeOfChannel(context, id), 'pushed event', event.data)
      yield `id: ${event.id}\ndata: ${data}\n\n`
    }
  }
}

/**
 * An empty channel has no event that could prove the position. Its ID therefore has a time, and is
 * valid only while no later event can have expired. Half of the retention allows for clock skew.
 */
function parsePosition(eventId: string, emptyPrefix: string, nowMs: number): string {
  if (/^[1-9]\d{0,14}\.\d{1,18}$/.test(eventId)) return eventId
  const ageMs = nowMs - Number(eventId.slice(emptyPrefix.length))
  return eventId.startsWith(emptyPrefix) && Math.abs(ageMs) < RETENTION_MS / 2 ? EMPTY : UNKNOWN
}

/** Returns the events that follow a position, or none if there is a gap. */
function eventsAfter(seen: string, { events }: Page): Page['events'] {
  return events.every(({ id }, index) => numberOf(id) === numberOf(seen) + index + 1) ? events : []
}

function numberOf(position: string): number {
  return Number(position.split('.', 1)[0])
}
