/**
 * Delivers requests from the simulated network to a real Node.js server.
 *
 * Each request arrives on its own in-memory socket, as from a proxy without keep-alive, and the
 * response is sent once it is complete.
 *
 * Invariants:
 *   close-is-emitted-once: The request and the response emit `close` once, after the response or when the caller
 *     disconnects.
 *   request-lasts-until-response: A request is in flight until the program responds, even if the caller has
 *     disconnected. The run then waits for the handler's work, and reports a handler that never finishes.
 *   early-close-resets-the-connection: If the program closes the socket without a complete response, the connection is
 *     reset.
 */
import { createServer, type RequestListener, ServerResponse } from 'node:http'
import { type Server, Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import type { IncomingRequest, WireHandler, WireResponse } from 'holdfast/internal'
import { HTTP_PORT } from '../../network/hosts.ts'
import { ConnectionReset } from '../../network/incoming-request.ts'
import type { Incarnation } from '../../kernel/process.ts'
import {
  endToEndHeaders,
  formatMessage,
  hasResponseBody,
  MESSAGE_BYTES_MAX,
  MessageParser,
} from './http-message.ts'
import { CLIENT_PORT, LOOPBACK, markSecure, SocketLink } from './memory-socket.ts'
import { UNSUPPORTED } from './unsupported.ts'

/** The events of a stream reach the caller only when it ends, so a longer one is reported. */
const EVENT_STREAM_MS_MAX = 3_000

/** One instance is enough, because it is never shown. */
const RESET = new ConnectionReset()

/** A server, and where it listens. */
export interface Endpoint {
  readonly server: Server
  readonly owner: Incarnation
  readonly port: number
}

/** Returns the handler that passes requests to a server. */
export function createServerHandler(endpoint: Endpoint): WireHandler {
  return async (request) => {
    const body = await request.readBody(MESSAGE_BYTES_MAX)
    const result = Promise.withResolvers<WireResponse>()
    let stopWatching: (() => void) | undefined
    const parser = createResponseParser(request.method, result, () => {
      stopWatching = endpoint.owner.programTimers.after(EVENT_STREAM_MS_MAX, () =>
        endpoint.owner.onUnsimulatedIo(`${UNSUPPORTED.eventStream} for ${request.path}`, undefined),
      )
    })
    const socket = new Socket({ allowHalfOpen: true })
    const onDisconnect = (): void => notifyDisconnect(socket)
    const link = new SocketLink({
      socket,
      owner: endpoint.owner,
      local: { ...LOOPBACK, port: endpoint.port },
      remote: { ...LOOPBACK, port: CLIENT_PORT },
      listener: {
        onData: (bytes) => parser.push(bytes),
        onClose: () => {
          if (endpoint.owner.isDead) return
          stopWatching?.()
          parser.end()
          result.reject(RESET)
        },
      },
    })
    accept(endpoint.server, socket)
    link.write(formatRequest(request, body))
    request.signal.addEventListener('abort', onDisconnect, { once: true })
    return result.promise
  }
}

/** A request listener as accepted by `http.createServer`, such as an Express app. */
export type NodeListener = RequestListener

/** Returns the handler for a listener that a program exports instead of serving it. */
export function adaptNodeListener(listener: NodeListener, owner: Incarnation): WireHandler {
  return createServerHandler({ server: createServer(listener), owner, port: HTTP_PORT })
}

function accept(server: Server, socket: Socket): void {
  Object.assign(socket, { server })
  const isSecure = server instanceof TlsServer
  if (isSecure) markSecure(socket, { alpnProtocol: 'http/1.1' })
  server.emit(isSecure ? 'secureConnection' : 'connection', socket)
}

function formatRequest({ method, path, headers }: IncomingRequest, body: Uint8Array): Buffer {
  const all = { host: 'localhost', ...endToEndHeaders(headers), connection: 'close' }
  const hasLength = body.length > 0 || 'content-length' in all
  const length = hasLength && { 'content-length': String(body.length) }
  // A real client would have encoded these characters, and Node.js rejects them.
  const target = path.replaceAll(/[^!-~]+/g, (text) => encodeURI(text.toWellFormed()))
  return formatMessage(`${method} ${target} HTTP/1.1`, Object.entries({ ...all, ...length }), body)
}

function createResponseParser(
  method: string,
  result: PromiseWithResolvers<WireResponse>,
  onEventStream: () => void,
): MessageParser {
  return new MessageParser({
    onHead: ({ startLine, headers }) => {
      if (headers['content-type']?.startsWith('text/event-stream') === true) onEventStream()
      return hasResponseBody(method, Number(startLine[1])) ? 'at-close' : 'never'
    },
    onMessage: ({ startLine, headers, cookies }, body) => {
      const status = Number(startLine[1])
      if (status >= 200)
        result.resolve({ status, headers: endToEndHeaders(headers), cookies, body })
    },
    onInvalid: () => result.reject(RESET),
  })
}

/**
 * Tells the program that the caller has disconnected. The socket stays open so that the response is
 * still observed (request-lasts-until-response). The exception is a response that has started but not ended: it is a
 * stream, and programs do not end a stream after the caller has disconnected.
 */
function notifyDisconnect(socket: Socket): void {
  const response: unknown = Reflect.get(socket, '_httpMessage')
  if (!(response instanceof ServerResponse) || response.headersSent) return void socket.destroy()
  const writeHead = new Proxy(response.writeHead.bind(response), {
    apply: (real, self, args): unknown => {
      queueMicrotask(() => response.writableEnded || socket.destroy())
      return Reflect.apply(real, self, args)
    },
  })
  Object.assign(response, { writeHead })
  for (const stream of [response.req, response]) {
    if (stream.destroyed) continue
    stream.emit('close')
    stream.removeAllListeners('close')
  }
}
