/**
 * Adapts a `node:http` request listener to the simulated network.
 *
 * The listener receives Node's own `IncomingMessage` and `ServerResponse`, so everything that
 * frameworks such as Express rely on is available. They are attached to a fake socket that buffers
 * the output, from which the response is then parsed.
 *
 * Invariant: as in Node.js, both objects emit `close` once, after the response or when the caller
 * disconnects.
 *
 * Limitation: a response is delivered only when it ends, so a streamed response arrives all at
 * once.
 */
import { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { IncomingRequest, WireHandler, WireResponse } from 'holdfast/internal'

/** A request listener as accepted by `http.createServer`, such as an Express app. */
export type NodeListener = (request: IncomingMessage, response: ServerResponse) => unknown

/** The maximum size of a request body that a program accepts, in bytes. */
const BODY_BYTES_MAX = 16 * 1024 * 1024

/**
 * The response that represents a connection destroyed by the program. A simulated handler cannot
 * reset one.
 */
const DESTROYED_RESPONSE: WireResponse = { status: 502, headers: {}, body: new Uint8Array() }

/** Connection-level headers, which have no meaning on the simulated network. */
const CONNECTION_HEADERS = new Set(['connection', 'keep-alive', 'transfer-encoding'])

/** Converts a listener to a handler for the simulated network. */
export function adaptNodeListener(listener: NodeListener): WireHandler {
  return async (incoming) => {
    const socket = new BufferingSocket()
    const request = await createRequest(incoming, socket)
    const response = createResponse(request, socket)
    // When the caller disconnects, the socket stays open so that the end of the handler's work is
    // still observed. The exception is a response that has started but not ended: it is a stream,
    // and programs do not end a stream after the client has disconnected.
    const onDisconnect = (): void => {
      if (!request.destroyed) request.emit('close')
      if (response.headersSent) return void socket.destroy()
      response.emit('close')
      const realWriteHead = response.writeHead.bind(response) as (
        ...args: readonly unknown[]
      ) => typeof response
      const writeHeadAndClose = (...args: readonly unknown[]): typeof response => {
        queueMicrotask(() => response.writableEnded || socket.destroy())
        return realWriteHead(...args)
      }
      Object.assign(response, { writeHead: writeHeadAndClose })
    }
    incoming.signal.addEventListener('abort', onDisconnect, { once: true })
    const finished = new Promise<void>((resolve) => {
      response.once('finish', resolve)
      socket.once('close', resolve)
    })
    void listener(request, response)
    await finished
    if (!incoming.signal.aborted) {
      incoming.signal.removeEventListener('abort', onDisconnect)
      // A request closes only after it is read to the end. The response closes with its socket.
      request.resume()
      socket.destroy()
    }
    return response.writableFinished ? parseResponse(response, socket.text) : DESTROYED_RESPONSE
  }
}

/** A fake socket that buffers everything written to it. */
class BufferingSocket extends Duplex {
  readonly remoteAddress = '127.0.0.1'
  readonly encrypted = false
  readonly #chunks: Buffer[] = []

  get text(): Buffer {
    return Buffer.concat(this.#chunks)
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: () => void): void {
    this.#chunks.push(chunk)
    callback()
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

async function createRequest(
  incoming: IncomingRequest,
  socket: BufferingSocket,
): Promise<IncomingMessage> {
  const { method, path, readBody } = incoming
  const body = await readBody(BODY_BYTES_MAX)
  const length = body.length === 0 ? {} : { 'content-length': String(body.length) }
  const headers = { host: 'localhost', ...incoming.headers, ...length }
  // The fake socket implements every part of `Socket` that a request uses.
  const request = new IncomingMessage(socket as unknown as Socket)
  Object.assign(request, { method, url: path, httpVersion: '1.1', complete: true })
  Object.assign(request, { httpVersionMajor: 1, httpVersionMinor: 1 })
  request.headers = headers
  request.rawHeaders = Object.entries(headers).flat()
  if (body.length > 0) request.push(body)
  request.push(null)
  return request
}

function createResponse(request: IncomingMessage, socket: BufferingSocket): ServerResponse {
  const response = new ServerResponse(request)
  response.useChunkedEncodingByDefault = false
  response.shouldKeepAlive = false
  // Node.js would cache the `Date` header for a second, using a real timer.
  response.sendDate = false
  // The body is read directly from the buffer, so Node.js must not add chunk framing.
  Object.defineProperty(response, 'chunkedEncoding', { get: () => false, set: () => {} })
  // The fake socket implements every part of `Socket` that a response uses.
  response.assignSocket(socket as unknown as Socket)
  return response
}

const END_OF_LINE = '\r\n'
const END_OF_HEAD = END_OF_LINE.repeat(2)

/**
 * Parses the response from the socket's output, which also has the headers passed only to
 * `writeHead`.
 */
function parseResponse({ statusCode: status }: ServerResponse, text: Buffer): WireResponse {
  const endOfHead = text.indexOf(END_OF_HEAD)
  const [, ...lines] = text.toString('latin1', 0, endOfHead).split(END_OF_LINE)
  const headers = new Headers(lines.map((line) => parseHeaderLine(line)))
  const names = [...headers.keys()].filter((name) => !CONNECTION_HEADERS.has(name))
  const body = text.subarray(endOfHead + END_OF_HEAD.length)
  return {
    status,
    headers: Object.fromEntries(names.map((name) => [name, headers.get(name) ?? ''])),
    body,
  }
}

function parseHeaderLine(line: string): [name: string, value: string] {
  const colon = line.indexOf(':')
  return [line.slice(0, colon), line.slice(colon + 1)]
}
