/**
 * Connects the streamed body of a response to `node:http`, to Node.js streams and to web streams.
 */
import type { ServerResponse } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import type { ResponseStream } from '../../base/world/network.ts'

/** The latest response of each connection that has streamed a body in either direction. */
export const streamingResponses: WeakMap<Duplex, ServerResponse> = new WeakMap()

/** Exempts a response from the server's timeouts until `isOver`, because a transfer has its own. */
export function markStreaming(response: ServerResponse, isOver: () => boolean): void {
  streamingResponses.set(response.req.socket, response)
  response.on('timeout', () => {
    if (isOver()) response.destroy()
  })
}

/** Writes the body of a response whose head is set, with backpressure. It never rejects. */
export async function writeStream(response: ServerResponse, stream: ResponseStream): Promise<void> {
  if (response.req.socket.destroyed) return stream.cancel()
  markStreaming(response, () => response.writableEnded)
  let drained: PromiseWithResolvers<void> | undefined
  stream.onCut = () => response.destroy()
  response.on('close', () => stream.cancel()).on('drain', () => drained?.resolve())
  try {
    for (let chunk = await stream.read(); chunk !== undefined; chunk = await stream.read()) {
      drained = response.write(chunk) ? undefined : Promise.withResolvers()
      await drained?.promise
    }
    response.end()
  } catch {
    stream.cancel()
    response.destroy()
  }
}

/** Converts a body to a stream of Node.js. */
export function toReadable(stream: ResponseStream): Readable {
  const readable: Readable = new Readable({
    read: () =>
      void stream.read().then(
        (chunk) => readable.push(chunk ?? null),
        () => readable.destroy(cutError()),
      ),
  })
  stream.onCut = () => readable.destroy(cutError())
  return readable.on('close', () => stream.cancel()).on('error', () => {})
}

/** Converts a body to a web stream, which reads nothing in advance. */
export function toWebStream(stream: ResponseStream): ReadableStream<Uint8Array> {
  return new ReadableStream(
    {
      start(controller) {
        stream.onCut = () => controller.error(cutError())
      },
      async pull(controller) {
        const chunk = await stream.read().catch((cause: unknown) => Promise.reject(cutError(cause)))
        if (chunk === undefined) controller.close()
        else controller.enqueue(chunk)
      },
      cancel: () => stream.cancel(),
    },
    { highWaterMark: 0 },
  )
}

/** The message has no details, because a framework may show it to the client. */
function cutError(cause?: unknown): Error {
  return new Error('the response was cut off', { cause })
}
