/**
 * Sends the events of a watch to a browser.
 *
 * Source: https://html.spec.whatwg.org/multipage/server-sent-events.html
 */

import { Wakeup } from '../base/async/wakeup.ts'
import { nodeRandom, nodeTimers } from '../base/world/node.ts'
import { randomInteger } from '../base/world/random.ts'
import type { Random, Timers } from '../base/world/world.ts'

/** A comment, which keeps proxies from closing an idle connection, and reveals a client that has vanished. */
export const HEARTBEAT = ':\n\n'

const HEARTBEAT_MS = 15_000

const HEADERS = {
  'content-type': 'text/event-stream',
  // Compression and the buffers of nginx would hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

/**
 * Turns a watch into a response with server-sent events, which `EventSource` reads in a browser. The name of each event
 * is its `type`, its ID is its `position`, and its data is the JSON of its other fields, including the `result` of `end`.
 * A bigint is sent as a string. To send less, pass a generator that leaves it out.
 *
 * The watch is read only as fast as the client receives, and ends when the client disconnects. Pass the request's header
 * `Last-Event-ID` as its `after`, so that a browser that reconnects continues where it was. After `end`, such a request
 * gets 204, which stops the browser.
 *
 * @throws the error of the watch, if that fails before its first event. A later error cuts the connection.
 * @example
 * honoApp.get('/answers/:id', (c) => {
 *   const after = c.req.header('last-event-id')
 *   return toServerSentEvents(workflows.watch(answer, c.req.param('id'), { after }))
 * })
 */
export async function toServerSentEvents(
  events: AsyncIterable<{ readonly type: string; readonly position: string }>,
): Promise<Response> {
  const iterator = events[Symbol.asyncIterator]()
  const first = await iterator.next()
  if (first.done === true) return new Response(null, { status: 204 })
  async function* format(): AsyncGenerator<string> {
    for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
      yield formatEvent(next.value)
  }
  const texts = withHeartbeats(format(), nodeTimers)
  const encoder = new TextEncoder()
  let isCanceled = false
  const body = new ReadableStream<Uint8Array>({
    start: (controller) =>
      controller.enqueue(encoder.encode(formatRetry(nodeRandom) + formatEvent(first.value))),
    async pull(controller) {
      const { done, value } = await texts.next()
      if (isCanceled) return
      if (done === true) controller.close()
      else controller.enqueue(encoder.encode(value))
    },
    cancel() {
      isCanceled = true
      // The application's own generator can take until its next event to return, and nobody waits for that.
      iterator.return?.().catch(() => undefined)
    },
  })
  return new Response(body, { headers: HEADERS })
}

/** Tells a client when to reconnect. The delays differ, because a shutdown ends all connections at once. */
export function formatRetry(random: Random): string {
  return `retry: ${100 + randomInteger(random, 900)}\n`
}

/** Yields the texts, and a heartbeat whenever there has been none for 15 seconds. */
export async function* withHeartbeats(
  texts: AsyncIterator<string>,
  timers: Timers,
): AsyncGenerator<string, undefined> {
  const arrived = new Wakeup()
  const signal = (): void => arrived.signal()
  for (;;) {
    const next = texts.next()
    next.then(signal, signal)
    while (!(await arrived.wait(timers, HEARTBEAT_MS))) yield HEARTBEAT
    const { done, value } = await next
    if (done === true) return undefined
    yield value
  }
}

function formatEvent({ type, position, ...fields }: { type: string; position: string }): string {
  const data = JSON.stringify(fields, (_key, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  )
  return `event: ${type}\nid: ${position}\ndata: ${data}\n\n`
}
