/**
 * Sends the events of a watch to a browser.
 *
 * Source: https://html.spec.whatwg.org/multipage/server-sent-events.html
 */

import { Wakeup } from '../base/async/wakeup.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../base/world/node.ts'
import { randomInteger } from '../base/world/random.ts'
import type { Random, World } from '../base/world/world.ts'
import { assertKnownOptions } from '../model/options.ts'
import { classifyError } from '../queue/classify-error.ts'

/** A comment, which keeps proxies from closing an idle connection, and reveals a client that has vanished. */
export const HEARTBEAT = ':\n\n'

const HEARTBEAT_MS = 15_000

/**
 * A comment that fills a default buffer of nginx. The first nginx removes `x-accel-buffering`, so a second one that
 * uses HTTP/1.0, as it long did by default, holds the events back until its buffer is full.
 */
const PADDING = `:${' '.repeat(4_096)}\n\n`

/** The events of this period share one padding, which limits its cost to 4 KiB per second. */
const PADDING_DELAY_MS = 1_000

const OUTAGE_RETRY_MS = 3_000

interface SentEvent {
  readonly type: string
  readonly position: string
  readonly result?: unknown
}

type ResultOf<Event> = Event extends { readonly result: infer Result }
  ? Exclude<Result, undefined>
  : never

/** Options for `toServerSentEvents`. */
export interface ServerSentEventsOptions<Result> {
  /** Returns what the browser receives of the work's result, such as `({ url }) => url`. @defaultValue nothing */
  readonly result?: ((result: Result) => unknown) | undefined
}

/** The headers of every response with server-sent events. */
export const EVENT_STREAM_HEADERS: Readonly<Record<string, string>> = {
  'content-type': 'text/event-stream',
  // Compression and the buffers of nginx would hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

/**
 * Turns a watch into a response with server-sent events, which `EventSource` reads in a browser. The name of each event
 * is its `type`, its ID is its `position`, and its data is the JSON of its other fields. A bigint is sent as a string.
 * The event `end` has a `result` only if the option `result` returns one. If you pass your own generator, give the
 * watch the request's `signal`, because a generator does not notice that the client has disconnected.
 *
 * The watch is read only as fast as the client receives, and ends when the client disconnects. Pass the request's
 * header `Last-Event-ID` as its `after`, so that a browser that reconnects continues where it was. After `end`, such a
 * request gets 204, which stops the browser.
 *
 * If the database is unavailable or the process is shutting down, the response just ends, and the browser reconnects.
 *
 * @throws any other error of the watch before its first event. A later one cuts the connection.
 * @example
 * honoApp.get('/chats/:id', (c) => {
 *   const after = c.req.header('last-event-id')
 *   return toServerSentEvents(workflows.watch(chat, c.req.param('id'), { after }))
 * })
 */
export async function toServerSentEvents<Event extends SentEvent>(
  events: AsyncIterable<Event>,
  options: ServerSentEventsOptions<ResultOf<Event>> = {},
): Promise<Response> {
  assertKnownOptions('toServerSentEvents', options, ['result'])
  const iterator = events[Symbol.asyncIterator]()
  let first: IteratorResult<SentEvent>
  try {
    first = await iterator.next()
  } catch (error) {
    // After an error status, a browser would never reconnect.
    if (!isTemporary(error)) throw error
    return new Response(`${formatRetry(nodeRandom, OUTAGE_RETRY_MS)}\n`, {
      headers: EVENT_STREAM_HEADERS,
    })
  }
  if (first.done === true) return new Response(null, { status: 204 })
  const opening = formatRetry(nodeRandom) + formatEvent(withChosenResult(first.value, options))
  async function* format(): AsyncGenerator<string> {
    yield opening
    try {
      for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
        yield formatEvent(withChosenResult(next.value, options))
    } catch (error) {
      if (!isTemporary(error)) throw error
    }
  }
  const texts = withHeartbeats(format(), { clock: nodeClock, timers: nodeTimers })
  const encoder = new TextEncoder()
  let isCanceled = false
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await texts.next()
      if (isCanceled) return
      if (done === true) controller.close()
      else controller.enqueue(encoder.encode(value))
    },
    cancel() {
      isCanceled = true
      // The application's own generator can take until its next event to return, and nothing waits for that.
      iterator.return?.().catch(() => undefined)
    },
  })
  return new Response(body, { headers: EVENT_STREAM_HEADERS })
}

/** Tells a client when to reconnect. The delays differ, because a shutdown ends all connections at once. */
export function formatRetry(random: Random, minMs = 100): string {
  return `retry: ${minMs + randomInteger(random, 900)}\n`
}

/** Yields the texts, a padding soon after them, and a heartbeat whenever there has been nothing for 15 seconds. */
export async function* withHeartbeats(
  texts: AsyncIterator<string>,
  { clock, timers }: Pick<World, 'clock' | 'timers'>,
): AsyncGenerator<string, undefined> {
  const arrived = new Wakeup()
  const signal = (): void => arrived.signal()
  let paddingAtMs: number | undefined
  const delayMs = (): number =>
    paddingAtMs === undefined ? HEARTBEAT_MS : Math.max(0, paddingAtMs - clock.monotonicMs())
  for (;;) {
    const next = texts.next()
    next.then(signal, signal)
    while (!(await arrived.wait(timers, delayMs()))) {
      yield paddingAtMs === undefined ? HEARTBEAT : PADDING
      paddingAtMs = undefined
    }
    const { done, value } = await next
    if (done === true) return undefined
    paddingAtMs ??= clock.monotonicMs() + PADDING_DELAY_MS
    yield value
  }
}

function isTemporary(error: unknown): boolean {
  return classifyError(error, 'write') === 'waiting'
}

function withChosenResult(event: SentEvent, options: ServerSentEventsOptions<never>): SentEvent {
  if (event.type !== 'end' || event.result === undefined) return event
  // The function was declared for the result of these events.
  return { ...event, result: options.result?.(event.result as never) }
}

function formatEvent({ type, position, ...fields }: SentEvent): string {
  const data = JSON.stringify(fields, (_key, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  )
  return `event: ${type}\nid: ${position}\ndata: ${data}\n\n`
}
