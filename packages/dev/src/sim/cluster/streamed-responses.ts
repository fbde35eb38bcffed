/**
 * Carries downloads and server-sent events over the simulated network, whose messages are whole.
 *
 * A download arrives when it is complete. An event stream is closed after a second, as a proxy may do
 * at any time, so a client keeps reconnecting and every run exercises its position.
 */
import type { Timers, WireHandler } from 'holdfast/internal'
import { ConnectionReset } from '../network/incoming-request.ts'

const EVENT_STREAM_MS = 1_000
const BODY_BYTES_MAX = 64 * 1_048_576

/** Wraps the handler of a service, so that its responses have no `stream`. */
export function withWholeResponses(timers: Timers, handle: WireHandler): WireHandler {
  return async (request) => {
    const response = await handle(request)
    const { stream } = response
    if (stream === undefined) return response
    const isEvents = response.headers['content-type'] === 'text/event-stream'
    const cancelTimer = isEvents ? timers.after(EVENT_STREAM_MS, () => stream.cancel()) : undefined
    request.signal.addEventListener('abort', () => stream.cancel())
    const chunks: Uint8Array[] = []
    for (let bytes = 0; bytes <= BODY_BYTES_MAX;) {
      const chunk = await stream.read().catch(() => {
        if (!isEvents) throw new ConnectionReset()
      })
      if (chunk === undefined) {
        cancelTimer?.()
        return { ...response, stream: undefined, body: Buffer.concat(chunks) }
      }
      chunks.push(chunk)
      bytes += chunk.length
    }
    throw new RangeError(
      `a simulated response can have at most ${BODY_BYTES_MAX} bytes. Use less data`,
    )
  }
}

/** One event of a route with `serverSentEvents`. */
export interface ServerSentEvent {
  /** `'message'`, or Holdfast's own `'reload'` or `'end'`. */
  readonly type: string
  /** Send the last one as `Last-Event-ID` to continue after it. */
  readonly id: string | undefined
  /** The parsed JSON. */
  readonly data: unknown
}

/**
 * Yields the events of one connection to a Holdfast route. Leaving the loop closes it.
 *
 * @throws if the response is not an event stream, or is cut off.
 */
export async function* readEvents(response: Response): AsyncGenerator<ServerSentEvent, undefined> {
  if (response.headers.get('content-type') !== 'text/event-stream')
    throw new Error(
      `expected server-sent events, but got ${response.status}: ${await response.text()}`,
    )
  const decoder = new TextDecoder()
  let rest = ''
  for await (const chunk of response.body ?? []) {
    const blocks = (rest + decoder.decode(chunk, { stream: true })).split('\n\n')
    rest = blocks.pop() ?? ''
    for (const lines of blocks.map((block) => block.split('\n'))) {
      const [type = 'message', id, data] = ['event: ', 'id: ', 'data: '].map((prefix) =>
        lines.find((line) => line.startsWith(prefix))?.slice(prefix.length),
      )
      if (data !== undefined) yield { type, id, data: JSON.parse(data) }
    }
  }
}
