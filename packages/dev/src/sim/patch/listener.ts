/**
 * A request of the simulated network, as a listener of `node:http` has it, and its answer back.
 *
 * Node's own `IncomingMessage` and `ServerResponse` do the work, over a socket that is none: what the
 * listener writes is kept, and its head read. So what Express and others rely on is all there.
 *
 * Invariant: both emit `close` once, after the answer or when the caller leaves, as Node's do.
 *
 * Limit: an answer is whole when it ends; whoever streams is read at the end.
 */
import { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { IncomingRequest, WireHandler, WireResponse } from 'holdfast/internal'

/** What `http.createServer` takes, and what an Express app is. */
export type NodeListener = (request: IncomingMessage, response: ServerResponse) => unknown

/** Bodies that a plain service accepts at most, in bytes. */
const BODY_BYTES_MAX = 16 * 1024 * 1024

/** What the caller gets if the program destroys the connection: the simulation has no better word. */
const DESTROYED: WireResponse = { status: 502, headers: {}, body: new Uint8Array() }

/** Headers about a connection that there is not. */
const OF_CONNECTION = new Set(['connection', 'keep-alive', 'transfer-encoding'])

/** The listener, as the simulated network calls it. */
export function listenerHandler(listener: NodeListener): WireHandler {
  return async (incoming) => {
    const socket = new Written()
    const request = await requestOf(incoming, socket)
    const response = responseTo(request, socket)
    // The caller left. The socket stays, so that the end of the work is seen even if nobody waits; but who
    // begins to answer and does not end it streams, and nobody ends a stream whose reader left.
    const left = (): void => {
      if (!request.destroyed) request.emit('close')
      if (response.headersSent) return void socket.destroy()
      response.emit('close')
      const begin = response.writeHead.bind(response) as (
        ...given: readonly unknown[]
      ) => typeof response
      const beginAndLeave = (...given: readonly unknown[]): typeof response => {
        queueMicrotask(() => response.writableEnded || socket.destroy())
        return begin(...given)
      }
      Object.assign(response, { writeHead: beginAndLeave })
    }
    incoming.signal.addEventListener('abort', left, { once: true })
    const finished = new Promise<void>((resolve) => {
      response.once('finish', resolve)
      socket.once('close', resolve)
    })
    void listener(request, response)
    await finished
    if (!incoming.signal.aborted) {
      incoming.signal.removeEventListener('abort', left)
      // To its end, since a request closes only then; the response does with its socket.
      request.resume()
      socket.destroy()
    }
    return response.writableFinished ? answerOf(response, socket.text) : DESTROYED
  }
}

/** Keeps what is written to it. */
class Written extends Duplex {
  readonly remoteAddress = '127.0.0.1'
  readonly encrypted = false
  readonly #chunks: Buffer[] = []

  get text(): Buffer {
    return Buffer.concat(this.#chunks)
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, written: () => void): void {
    this.#chunks.push(chunk)
    written()
  }

  setTimeout(): this {
    return this
  }

  setNoDelay(): this {
    return this
  }

  setKeepAlive(): this {
    return this
  }
}

async function requestOf(incoming: IncomingRequest, socket: Written): Promise<IncomingMessage> {
  const { method, path, readBody } = incoming
  const body = await readBody(BODY_BYTES_MAX)
  const length = body.length === 0 ? {} : { 'content-length': String(body.length) }
  const headers = { host: 'localhost', ...incoming.headers, ...length }
  // A socket in all that a request asks of one.
  const request = new IncomingMessage(socket as unknown as Socket)
  Object.assign(request, { method, url: path, httpVersion: '1.1', complete: true })
  Object.assign(request, { httpVersionMajor: 1, httpVersionMinor: 1 })
  request.headers = headers
  request.rawHeaders = Object.entries(headers).flat()
  if (body.length > 0) request.push(body)
  request.push(null)
  return request
}

function responseTo(request: IncomingMessage, socket: Written): ServerResponse {
  const response = new ServerResponse(request)
  response.useChunkedEncodingByDefault = false
  response.shouldKeepAlive = false
  // Node would keep the text of the date for a second, by a real timer.
  response.sendDate = false
  // Nobody would take the frames off again that Node puts around chunks.
  Object.defineProperty(response, 'chunkedEncoding', { get: () => false, set: () => {} })
  // As above.
  response.assignSocket(socket as unknown as Socket)
  return response
}

const END_OF_LINE = '\r\n'
const END_OF_HEAD = END_OF_LINE.repeat(2)

/** What was written, as it would be read: some headers were given to `writeHead` alone. */
function answerOf({ statusCode: status }: ServerResponse, text: Buffer): WireResponse {
  const endOfHead = text.indexOf(END_OF_HEAD)
  const [, ...lines] = text.toString('latin1', 0, endOfHead).split(END_OF_LINE)
  const headers = new Headers(lines.map((line) => pairOf(line)))
  const names = [...headers.keys()].filter((name) => !OF_CONNECTION.has(name))
  const body = text.subarray(endOfHead + END_OF_HEAD.length)
  return {
    status,
    headers: Object.fromEntries(names.map((name) => [name, headers.get(name) ?? ''])),
    body,
  }
}

function pairOf(line: string): [name: string, value: string] {
  const colon = line.indexOf(':')
  return [line.slice(0, colon), line.slice(colon + 1)]
}
