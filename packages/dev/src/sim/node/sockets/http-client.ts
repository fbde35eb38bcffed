/**
 * Serves the HTTP requests that a process writes to a socket, by sending each over the simulated
 * network.
 *
 * A request is then one message, whichever library wrote it, so faults, traces and shrinking treat
 * it like any other. A connection is not tied to a server: every request is routed on its own, as
 * behind a load balancer.
 *
 * Invariants:
 *   connection-sends-requests-in-order: The requests of a connection are sent one at a time, in order.
 *   closing-aborts-the-request: Closing the socket aborts the request in flight.
 *   error-codes-match-node: A failure has the error code that it has in Node.js, because clients retry by code.
 */
import { STATUS_CODES } from 'node:http'
import { isError, isHoldfastError, type WireResponse } from 'holdfast/internal'
import { hostsOf } from '../../network/hosts.ts'
import type { Incarnation } from '../../kernel/process.ts'
import {
  endToEndHeaders,
  formatMessage,
  hasResponseBody,
  MESSAGE_BYTES_MAX,
  type MessageHead,
  MessageParser,
} from './http-message.ts'
import { createSystemError, type SocketListener } from './memory-socket.ts'
import type { Connection, Destination } from './protocols.ts'
import { describeUnknownHost, UNSUPPORTED } from './unsupported.ts'

const REQUEST_LINE = /^[A-Z-]+ \S+ HTTP\/1\.[01]\r\n/
const CONTINUE = Buffer.from('HTTP/1.1 100 Continue\r\n\r\n')

/** The protocol for HTTP/1.1 and HTTP/1.0. */
export function serveHttp(connection: Connection, firstBytes: Buffer): SocketListener | undefined {
  if (!REQUEST_LINE.test(firstBytes.toString('latin1', 0, firstBytes.indexOf('\n') + 1)))
    return undefined
  const closed = new AbortController()
  let previous = Promise.resolve()
  const parser = new MessageParser({
    onHead: (head) => {
      const problem = findProblem(connection, head)
      if (problem !== undefined) connection.reportUnsupported(problem)
      if (head.headers['expect']?.toLowerCase() === '100-continue') connection.write(CONTINUE)
      return 'empty'
    },
    onMessage: (head, body) => {
      previous = previous.then(async () => forward(connection, head, body, closed.signal))
    },
    onInvalid: (reason) =>
      connection.reportUnsupported(`sent an HTTP request that cannot be simulated (${reason})`),
  })
  return { onData: (bytes) => parser.push(bytes), onClose: () => closed.abort() }
}

function findProblem(connection: Connection, head: MessageHead): string | undefined {
  if (head.headers['upgrade']?.toLowerCase() === 'websocket') return UNSUPPORTED.webSocket
  if (head.startLine[0] === 'CONNECT') return UNSUPPORTED.proxy
  return findHostProblem(connection.from, connection)
}

/** Describes the mistake if the scenario does not say who answers at the destination. */
export function findHostProblem(from: Incarnation, destination: Destination): string | undefined {
  const { kind } = hostsOf(from).resolve(from.process, destination.host, destination.port)
  return kind === 'unknown' ? describeUnknownHost(destination) : undefined
}

async function forward(
  connection: Connection,
  { startLine: [method = '', path = '', version], headers }: MessageHead,
  body: Buffer,
  signal: AbortSignal,
): Promise<void> {
  if (signal.aborted) return
  const { host, port, from } = connection
  const origin = `http://${host.includes(':') ? `[${host}]` : host}:${port}`
  const isLast = version === 'HTTP/1.0' || /\bclose\b/i.test(headers['connection'] ?? '')
  try {
    const response = await from.world.network.send(origin, {
      method,
      path,
      headers: endToEndHeaders(headers),
      body,
      signal,
      responseBytesMax: MESSAGE_BYTES_MAX,
    })
    const { status } = response
    connection.write(
      formatMessage(
        `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
        [...listHeaders(method, response), ['connection', isLast ? 'close' : 'keep-alive']],
        hasResponseBody(method, status) ? response.body : new Uint8Array(),
      ),
    )
    if (isLast) connection.end()
  } catch (error) {
    connection.fail(toSystemError(error))
  }
}

/** Returns the headers that a client receives. A fault may have changed the length of the body. */
export function listHeaders(method: string, response: WireResponse): readonly [string, string][] {
  const { status, cookies = [], body } = response
  const headers = endToEndHeaders(response.headers)
  if (hasResponseBody(method, status)) headers['content-length'] = String(body.length)
  return [
    ...Object.entries(headers),
    ...cookies.map((cookie): [string, string] => ['set-cookie', cookie]),
  ]
}

/** Converts a failure of the simulated network to the error of a real socket (error-codes-match-node). */
export function toSystemError(error: unknown): Error {
  if (!isHoldfastError(error)) return isError(error) ? error : new Error(String(error))
  const detail = `(${error.message})`
  if (error.effect !== 'none') return createSystemError('read', 'ECONNRESET', detail)
  const { cause } = error
  return isError(cause) && 'code' in cause && cause.code === 'ENOTFOUND'
    ? createSystemError('getaddrinfo', 'ENOTFOUND', detail)
    : createSystemError('connect', 'ECONNREFUSED', detail)
}
