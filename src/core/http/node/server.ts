/**
 * The HTTP server, built directly on `node:http`.
 *
 * Invariants:
 *   bad-clients-are-cut-off: A client that sends slowly, too much or malformed data receives a problem details response
 *     and holds one connection for at most 36 s, whether or not it disconnects. Uploads and streamed responses have
 *     their own limits (`services/server/streaming`).
 *   server-close-is-bounded: After `close`, no connection is accepted. It resolves when the last request has finished,
 *     or after `CLOSE_MS_MAX`, when all remaining connections are destroyed.
 */
import type { Server, ServerOptions } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { assert } from '../../base/errors/assert.ts'
import { catalog } from '../../base/errors/catalog.ts'
import type { Code } from '../../base/errors/code.ts'
import { clientKey } from '../client-address.ts'
import { FairSlots } from '../fair-slots.ts'
import type { Address, Listener, WireHandler } from '../../base/world/network.ts'
import { nodeTimers } from '../../base/world/node.ts'
import { createListener } from './mount.ts'
import { http } from './node-http.ts'
import { formatOrigin, toListenError } from './origin.ts'
import { streamingResponses } from './streamed-bodies.ts'
import { lingeringClose } from './lingering-close.ts'

const limits = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  // Longer than the client's timeout, because a close by the server could race with the next
  // request.
  keepAliveTimeout: 65_000,
  maxHeaderSize: 16_384,
  connectionsCheckingInterval: 5_000,
} as const

/**
 * The maximum number of connections per listener. At the limit, an internal port rejects new
 * connections and the public port evicts an existing one.
 */
const CONNECTIONS_MAX = 4_096

/** How long a closing server waits for clients that neither finish nor disconnect. */
const CLOSE_MS_MAX = 65_000

/** How long a closing server waits for clients that have connected but sent nothing. */
const SILENCE_MS_MAX = 1_000

/** The limits and timeouts of incoming sockets, as shown by `holdfast explain`. */
export const SOCKET_CONSTANTS: Readonly<Record<string, number>> = {
  connectionsMax: CONNECTIONS_MAX,
  headBytesMax: limits.maxHeaderSize,
  headMsMax: limits.headersTimeout,
  requestMsMax: limits.requestTimeout,
  idleMsMax: limits.keepAliveTimeout,
  checkIntervalMs: limits.connectionsCheckingInterval,
}

/** How an internal port differs from a plain one. */
export interface ListenOptions {
  /** Creates a server that uses TLS. @defaultValue plain HTTP */
  readonly createTlsServer?: (options: ServerOptions) => Server
}

/** Starts an HTTP server on an address. @throws HF_PORT_IN_USE */
export async function listen(
  address: Address,
  handle: WireHandler,
  { createTlsServer }: ListenOptions = {},
): Promise<Listener> {
  const isPublic = address.isPublic === true
  const server = createTlsServer?.(limits) ?? http.createServer(limits)
  // Once the server is closing, each response is the last one on its connection.
  server.on(
    'request',
    createListener(handle, () => !server.listening),
  )
  const sockets = new Set<Socket>()
  const track = (socket: Socket): void => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  }
  server.on('connection', track).on('secureConnection', track)
  if (isPublic) shareConnections(server, CONNECTIONS_MAX)
  else server.maxConnections = CONNECTIONS_MAX
  // A socket that is inactive for longer than any deadline belongs to a client that is not reading
  // its response.
  server.timeout = limits.keepAliveTimeout
  server.on('clientError', respondToClientError)
  await startListening(server, address)
  const { port } = getBoundAddress(server)
  return {
    origin: formatOrigin(address.host, port, createTlsServer === undefined ? 'http' : 'https'),
    close: () => closeServer(server, sockets),
  }
}

/**
 * Limits the server to `connectionsMax` connections. At the limit, a new connection evicts the
 * least recently used connection of the client address that has the most connections, so idle
 * connections cannot lock out other clients.
 */
export function shareConnections(server: Server, connectionsMax: number): void {
  const slots = new FairSlots<Socket>(connectionsMax)
  server.on('connection', (socket: Socket) => {
    socket.once('close', () => slots.delete(socket))
    const evicted = slots.add(clientKey(socket.remoteAddress), socket)
    // A stream has a slot in its service, so it may finish.
    const response = evicted && streamingResponses.get(evicted)
    if (response?.closed === false) response.once('close', () => evicted?.destroySoon())
    else evicted?.destroy()
  })
  server.on('request', ({ socket }) => slots.refresh(socket))
}

async function startListening(server: Server, { host, port }: Address): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    // The listener stays attached, so that later accept errors are ignored instead of crashing the
    // process.
    server.on('error', (cause: NodeJS.ErrnoException) => reject(toListenError(host, port, cause)))
    server.listen({ host, port }, resolve)
  })
}

function getBoundAddress(server: Server): AddressInfo {
  const address = server.address()
  assert(
    address !== null && typeof address === 'object',
    'the server must listen on a TCP port, not a pipe',
  )
  return address
}

/**
 * Stops accepting connections and waits for the open ones to close. Two kinds would otherwise stay
 * open for long: a connection that becomes idle only after its current response, and one that a
 * browser or load balancer opened in advance. Node.js does not close the latter before its TLS
 * handshake, and early releases of Node.js 26 do not close it at all.
 */
async function closeServer(server: Server, sockets: ReadonlySet<Socket>): Promise<void> {
  server.keepAliveTimeout = 1
  server.keepAliveTimeoutBuffer = 0
  const serverClosed = new Promise<void>((resolve) => {
    server.close(() => resolve())
  })
  const destroyAfter = (ms: number, shouldDestroy: (socket: Socket) => boolean): (() => void) =>
    nodeTimers.after(ms, () => {
      for (const socket of sockets) if (shouldDestroy(socket)) socket.destroy()
    })
  const cancelSilent = destroyAfter(SILENCE_MS_MAX, ({ bytesRead }) => bytesRead === 0)
  const cancelAll = destroyAfter(CLOSE_MS_MAX, () => true)
  await serverClosed
  cancelSilent()
  cancelAll()
}

/**
 * Responds to a parser error. No request object exists at this point, so the response is written to
 * the socket directly.
 */
function respondToClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (!socket.writable || error.code === 'ECONNRESET') {
    socket.destroy()
    return
  }
  if (error.code === 'ERR_HTTP_REQUEST_TIMEOUT' && streamingResponses.get(socket)?.closed === false)
    return
  const { status, reason, detail, fix } = describeClientError(error.code)
  const code: Code = 'HF_REQUEST_MALFORMED'
  const { title, effect } = catalog[code]
  const type = `urn:holdfast:error:${code}`
  const text = JSON.stringify({ type, title, status, detail, code, effect, fix })
  socket.write(
    [
      `HTTP/1.1 ${status} ${reason}`,
      'content-type: application/problem+json',
      `content-length: ${Buffer.byteLength(text)}`,
      'connection: close',
      '',
      text,
    ].join('\r\n'),
  )
  lingeringClose(socket)
}

interface ClientErrorDetails {
  readonly status: number
  readonly reason: string
  readonly detail: string
  readonly fix: string
}

function describeClientError(code: string | undefined): ClientErrorDetails {
  if (code === 'HPE_HEADER_OVERFLOW') {
    return {
      status: 431,
      reason: 'Request Header Fields Too Large',
      detail: `the headers exceed the limit of ${limits.maxHeaderSize} bytes`,
      fix: 'Send fewer or shorter headers. A large cookie is the usual cause.',
    }
  }
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    return {
      status: 408,
      reason: 'Request Timeout',
      detail: `the headers must arrive within ${limits.headersTimeout} ms and the whole request within ${limits.requestTimeout} ms`,
      fix: 'Send the request without pauses, and send large data to a route for uploads.',
    }
  }
  return {
    status: 400,
    reason: 'Bad Request',
    detail: 'the request is not valid HTTP/1.1',
    fix: 'Check the client and any proxy in between. This port expects HTTP/1.1 without TLS.',
  }
}
