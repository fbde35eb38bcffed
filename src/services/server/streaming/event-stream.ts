/**
 * Builds the response of a route with server-sent events. `extensions/server-sent-events` supplies them.
 *
 * Invariant: a connection ends when its credential expires, and after a few minutes in any case. The
 * client then reconnects, and is authenticated and authorized again.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import type { TimedSignal } from '../../../core/base/world/wait.ts'
import type { Transaction } from '../../../core/db/database.ts'
import { END_POSITION } from '../../../core/model/watch.ts'
import type { ServiceContext } from '../../context/service-context.ts'
import type { EventSelection } from '../../../calls/model/streamed-output.ts'
import { Unverified } from '../../model/authenticator.ts'
import type { Reply } from '../../../core/http/problem-details.ts'
import { rejectCredential } from '../auth-stages.ts'
import { operationOf, type RequestContext, type ServerContext } from '../types.ts'
import { BodyStream } from './body-stream.ts'
import { EVENT_STREAM_HEADERS } from '../../../core/watch/server-sent-events.ts'

const AGE_MS_MAX = 300_000

/** A session or an API key does not say when it expires, so it is checked more often. */
const UNKNOWN_EXPIRY_MS = 60_000

/** Spreads the reconnects of clients that have connected together. */
const JITTER_RATIO = 0.2

/** Adds the events that the handler has selected to a reply that has its headers and cookies. */
export async function sendEventStream(
  server: ServerContext,
  incoming: RequestContext,
  reply: Reply,
): Promise<Reply> {
  const { serviceContext } = server
  const empty = withoutEvents(reply)
  const lastEventId = incoming.unrestricted.headers['last-event-id']
  const timeoutMs = lifetimeMs(server, incoming)
  if (timeoutMs <= 0)
    return rejectCredential(
      serviceContext.service,
      incoming,
      new Unverified('invalid', 'the token has expired'),
    )
  if (incoming.request.method === 'HEAD') return empty
  // This status stops a browser from reconnecting.
  if (lastEventId === END_POSITION) return { ...empty, status: 204 }
  const selection: EventSelection = Object(incoming.streamed)
  const open = (ended: TimedSignal): AsyncIterator<Uint8Array> => {
    const request = { route: operationOf(incoming), selection, lastEventId, ended }
    const [events] =
      serviceContext.hooks?.flatMap(
        (each) => each.openEventStream?.(serviceContext, request) ?? [],
      ) ?? []
    assert(events !== undefined, 'a feature provides server-sent events')
    return events
  }
  return {
    ...empty,
    stream: await BodyStream.open(server, incoming, { kind: 'event streams', timeoutMs, open }),
  }
}

/** Returns the text that a command stores as its response, in place of the events that its handler has selected. */
export function storeEventStream(
  serviceContext: ServiceContext,
  incoming: RequestContext,
  tx: Transaction,
  result: unknown,
): Promise<string> {
  const hooks = serviceContext.hooks?.find((each) => each.storeEventStream !== undefined)
  assert(hooks?.storeEventStream !== undefined, 'a feature provides server-sent events')
  return hooks.storeEventStream(serviceContext, tx, operationOf(incoming), result)
}

/** Replaces the stored response of a command that has committed with the events that it selects. */
export async function sendCommandEvents(
  server: ServerContext,
  incoming: RequestContext,
  reply: Reply,
): Promise<Reply> {
  incoming.streamed = JSON.parse(Buffer.from(reply.body).toString())
  const sent = sendEventStream(server, incoming, reply)
  if (reply.isReplayed) return sent
  // An error would say that the command has had no effect. The client reconnects, and its repeat gets the error.
  const response = await sent.catch(() => undefined)
  return response?.status === 200 ? response : withoutEvents(reply)
}

function withoutEvents(reply: Reply): Reply {
  return {
    ...reply,
    headers: { ...reply.headers, ...EVENT_STREAM_HEADERS },
    body: new Uint8Array(),
  }
}

function lifetimeMs({ serviceContext }: ServerContext, { credentials }: RequestContext): number {
  const { clock, random } = serviceContext.world
  const ratio = 1 - JITTER_RATIO * random.float()
  const limits = (credentials?.presented ?? []).map(({ credential, expiresAtMs }) => {
    const atMs = expiresAtMs?.(credential)
    return atMs === undefined ? ratio * UNKNOWN_EXPIRY_MS : atMs - clock.wallMs()
  })
  return Math.min(ratio * AGE_MS_MAX, ...limits)
}
