/**
 * Implements `push`. The events of a transaction are written by one statement that is sent with
 * COMMIT, so the writers of a channel wait for each other only while they commit.
 */
import { sqlTag } from '../../core/db/statement-tags.ts'
import type { Transaction } from '../../core/db/database.ts'
import type { EventRoute } from '../../services/context/event-stream.ts'
import type { WriteScopePart } from '../../core/runtime/handler-hooks.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { Channel } from '../../calls/model/streamed-output.ts'
import { captureContext } from '../../core/telemetry/context.ts'
import { channelId, encodeEvent, invalidUse, placeOfChannel } from './values.ts'
import { encrypt } from '../../core/encryption/values.ts'

const EVENTS_MAX = 10_000

const PUSH_SQL = `select ${sqlTag('independent-write')} hf.push_events($1::uuid[], $2::text[])`

/** Adds `push` to one attempt of a handler. `onCommit` receives the IDs of the channels. */
export function openPushScope(
  context: ServiceContext,
  tx: Transaction,
  routes: readonly EventRoute[],
  onCommit: (channels: readonly string[]) => void,
): WriteScopePart {
  const channels: string[] = []
  const events: Promise<string>[] = []
  let isClosed = false
  const push = captureContext()((route: EventRoute, channel: Channel, event: unknown) => {
    if (isClosed) throw invalidUse(route, '`push` was called after its handler had returned')
    if (events.length === EVENTS_MAX)
      throw invalidUse(
        route,
        `a transaction can push ${EVENTS_MAX} events. Use a job or a shared channel`,
      )
    channels.push(channelId(context, route, channel))
    const encoded = encodeEvent(route, event)
    // `close` throws the error.
    encoded.catch(() => {})
    events.push(encoded)
  })
  return {
    members: {
      push: Object.fromEntries(routes.map((route) => [route.name, push.bind(undefined, route)])),
    },
    mark() {
      const { length } = events
      return () => void (channels.length = events.length = length)
    },
    async close({ isDiscarded }) {
      isClosed = true
      if (isDiscarded || events.length === 0) return
      const texts = (await Promise.all(events)).map((text, at) =>
        encrypt(placeOfChannel(context, channels[at] ?? ''), 'pushed event', text),
      )
      tx.beforeCommit({ text: PUSH_SQL, params: [channels, texts] })
      tx.afterCommit(() => onCommit(channels))
    },
  }
}
