/**
 * Opens a mux connection by sending an HTTP upgrade request to an origin.
 *
 * Invariants:
 *   D1. No call data is sent until the server accepts the upgrade, so a server that rejects it has
 *       seen no call.
 *   D2. For an `https` origin, the connection uses the same TLS as an HTTP request would.
 *   D3. Dialing finishes within twice `STEP_MS_MAX`, however the server behaves. A `Connector` has
 *       its own bound on the first step.
 */
import https from 'node:https'
import { Socket } from 'node:net'
import { afterIo, nodeTimers } from '../../base/world/index.ts'
import type { Connector } from '../http/connector.ts'
import { http } from '../http/node-http.ts'
import { PROTOCOL, MUX_PATH } from './frame.ts'

/** The result of an upgrade attempt. */
export type DialResult =
  | { readonly kind: 'upgraded'; readonly socket: Socket; readonly head: Buffer }
  /** The server is reachable, but it rejected the upgrade or did not understand it. */
  | { readonly kind: 'rejected'; readonly status: number | undefined }
  | { readonly kind: 'unreachable'; readonly reason: string }

/** The timeout for connecting, and separately for the upgrade, in milliseconds. */
export const STEP_MS_MAX = 1_000

/** Connects to the origin and requests the upgrade. The promise never rejects. */
export function dial(origin: string, connect?: Connector): Promise<DialResult> {
  const url = URL.parse(MUX_PATH, origin)
  if (url === null || !/^https?:$/.test(url.protocol)) {
    return Promise.resolve({
      kind: 'unreachable',
      reason: 'invalid origin, expected http://host:port or https://host:port',
    })
  }
  if (connect === undefined) return upgrade(url, undefined)
  return connect(origin).then(
    (socket) => upgrade(url, socket),
    (error: Error) => ({ kind: 'unreachable', reason: error.message || error.name }),
  )
}

/** Requests the upgrade on an open socket, or on a new connection if there is none. */
function upgrade(url: URL, open: Socket | undefined): Promise<DialResult> {
  const { promise, resolve } = Promise.withResolvers<DialResult>()
  const headers = { connection: 'upgrade', upgrade: PROTOCOL }
  const isSecure = url.protocol === 'https:'
  const connection = open === undefined ? { agent: false } : { createConnection: () => open }
  const request = (isSecure ? https : http).request(url, { ...connection, headers })
  let isConnected = open !== undefined
  let cancel: (() => void) | undefined
  const finish = (result: DialResult): void => {
    cancel?.()
    resolve(result)
  }
  const fail = (reason: string): void =>
    finish(isConnected ? { kind: 'rejected', status: undefined } : { kind: 'unreachable', reason })
  const startTimeout = (): void => {
    const wasConnected = isConnected
    const expire = (): void => {
      if (isConnected !== wasConnected) return startTimeout()
      fail(`could not connect within ${STEP_MS_MAX} ms`)
      request.destroy()
    }
    // Process pending I/O first, so that a stall in this process is not attributed to the server.
    cancel = nodeTimers.after(STEP_MS_MAX, () => afterIo(expire))
  }
  startTimeout()
  request.on('socket', (socket) =>
    socket.once(isSecure ? 'secureConnect' : 'connect', () => (isConnected = true)),
  )
  request.on('error', (error) => fail(error.message || error.name))
  request.on('response', (response) => {
    finish({ kind: 'rejected', status: response.statusCode })
    request.destroy()
  })
  request.on('upgrade', (response, socket, head) => {
    if (socket instanceof Socket && response.headers.upgrade === PROTOCOL)
      return finish({ kind: 'upgraded', socket, head })
    finish({ kind: 'rejected', status: response.statusCode })
    socket.destroy()
  })
  request.end()
  return promise
}
