/**
 * The listening half of HTTP, on `node:http` without anything above it.
 *
 * Invariants:
 *   L1. A client that sends slowly, too much or nonsense is answered with a problem document, and
 *       costs one connection for at most 36 s, whether he hangs up or not.
 *   L2. After `close` nothing is accepted, and it resolves when the last open exchange has ended, or after
 *       `CLOSE_MS_MAX`, which ends them all.
 *   L3. Where strangers connect there is one request after the other, which a proxy in front can judge.
 */
import type { Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { assert, catalogue, type Code } from '../../errors/index.ts'
import { clientKey, FairSlots } from '../../policy/index.ts'
import { type Address, type Listener, nodeTimers, type WireHandler } from '../../world/index.ts'
import { listener } from './mount.ts'
import { http } from './node-http.ts'
import { originOf, unopened } from './origin.ts'
import { acceptSessions, asksForSession, type Sessions } from '../mux/upgrade-server.ts'
import { hangUp } from '../mux/lingering-close.ts'

const limits = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  // Longer than the clients' own: whoever closes first loses the race with the next request.
  keepAliveTimeout: 65_000,
  maxHeaderSize: 16_384,
  connectionsCheckingInterval: 5_000,
} as const

/** Open connections of one listener. At the limit an internal port refuses new ones, and the public port makes room. */
const CONNECTIONS_MAX = 4_096

/** Longest wait of a server that closes for clients that neither finish nor leave, in ms. */
const CLOSE_MS_MAX = 65_000

/** The same for clients that were connected and have said nothing yet, in ms. */
const SILENCE_MS_MAX = 1_000

/** What a caller's socket is held to before there is a request, for whoever explains a call. */
export const socketNumbers: Readonly<Record<string, number>> = {
  connectionsMax: CONNECTIONS_MAX,
  headBytesMax: limits.maxHeaderSize,
  headMsMax: limits.headersTimeout,
  requestMsMax: limits.requestTimeout,
  idleMsMax: limits.keepAliveTimeout,
  lookMs: limits.connectionsCheckingInterval,
}

/** Listens on an address. @throws HF_PORT_IN_USE */
export async function listen(address: Address, handle: WireHandler): Promise<Listener> {
  const isPublic = address.isPublic === true
  const options = { ...limits, shouldUpgradeCallback: isPublic ? () => false : asksForSession }
  // What is answered after it was closed is the last of its connection.
  const server: Server = http.createServer(
    options,
    listener(handle, () => !server.listening),
  )
  const sessions = isPublic ? undefined : acceptSessions(server, handle)
  const sockets = new Set<Socket>()
  server.on('connection', (socket: Socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  })
  if (isPublic) shareConnections(server, CONNECTIONS_MAX)
  else server.maxConnections = CONNECTIONS_MAX
  // Where nothing moves for longer than any deadline, the client does not read his answer.
  server.timeout = limits.keepAliveTimeout
  server.on('clientError', answerNonsense)
  await opened(server, address)
  const { port } = boundTo(server)
  return { origin: originOf(address.host, port), close: () => closed(server, sessions, sockets) }
}

/**
 * Limits the server to `connectionsMax` connections. A new one replaces the least recently used connection of the
 * address that has the most, so idle connections cannot lock out other clients.
 */
export function shareConnections(server: Server, connectionsMax: number): void {
  const slots = new FairSlots<Socket>(connectionsMax)
  server.on('connection', (socket: Socket) => {
    socket.once('close', () => slots.delete(socket))
    slots.add(clientKey(socket.remoteAddress), socket)?.destroy()
  })
  server.on('request', ({ socket }) => slots.refresh(socket))
}

async function opened(server: Server, { host, port }: Address): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    // It stays: of a connection that cannot be accepted later, nobody here need be told.
    server.on('error', (cause: NodeJS.ErrnoException) => reject(unopened(host, port, cause)))
    server.listen({ host, port }, resolve)
  })
}

function boundTo(server: Server): AddressInfo {
  const found = server.address()
  assert(found !== null && typeof found === 'object', 'it listens on a port, and not on a pipe')
  return found
}

/**
 * Stops accepting. A connection whose answer still leaves becomes idle later, and would be kept for 65 s, and so
 * would one that a browser or a load balancer opened ahead of time, which is not idle to Node.
 */
async function closed(
  server: Server,
  sessions: Sessions | undefined,
  sockets: ReadonlySet<Socket>,
): Promise<void> {
  server.keepAliveTimeout = 1
  server.keepAliveTimeoutBuffer = 0
  const ended = new Promise<void>((resolve) => {
    server.close(() => resolve())
  })
  const endAfter = (ms: number, isOver: (socket: Socket) => boolean): (() => void) =>
    nodeTimers.after(ms, () => {
      for (const socket of sockets) if (isOver(socket)) socket.destroy()
    })
  const cancelSilent = endAfter(SILENCE_MS_MAX, ({ bytesRead }) => bytesRead === 0)
  const cancelAll = endAfter(CLOSE_MS_MAX, () => true)
  await Promise.all([ended, sessions?.close()])
  cancelSilent()
  cancelAll()
}

/** What the parser refuses never becomes a request, so that the answer is written by hand. */
function answerNonsense(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (!socket.writable || error.code === 'ECONNRESET') {
    socket.destroy()
    return
  }
  const { status, reason, detail, fix } = verdictOf(error.code)
  const code: Code = 'HF_REQUEST_MALFORMED'
  const { title, effect } = catalogue[code]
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
  hangUp(socket)
}

interface Verdict {
  readonly status: number
  readonly reason: string
  readonly detail: string
  readonly fix: string
}

function verdictOf(code: string | undefined): Verdict {
  if (code === 'HPE_HEADER_OVERFLOW') {
    return {
      status: 431,
      reason: 'Request Header Fields Too Large',
      detail: `the headers are over the limit of ${limits.maxHeaderSize} bytes`,
      fix: 'Send fewer headers, or shorter ones: a large cookie is the usual reason.',
    }
  }
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    return {
      status: 408,
      reason: 'Request Timeout',
      detail: `headers must arrive in ${limits.headersTimeout} ms, all in ${limits.requestTimeout} ms`,
      fix: 'Send the request without pauses; what is large belongs into a store of its own.',
    }
  }
  return {
    status: 400,
    reason: 'Bad Request',
    detail: 'this is not HTTP/1.1',
    fix: 'Look at what stands between: this port speaks HTTP/1.1 without TLS.',
  }
}
