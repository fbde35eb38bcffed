/**
 * Shuts down the server of the application in which a system is mounted.
 *
 * `server.close` closes only the connections that are idle at that moment. It keeps serving the
 * others, so a load balancer that reuses one would keep the server open indefinitely.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ServerResponse } from 'node:http'
import type { Server, Socket } from 'node:net'
import { nodeTimers } from '../../core/base/world/node.ts'

/** The longest deadline of a request, and time to write the response. */
const CLOSE_MS_MAX = 65_000

/** Node.js publishes to this channel when a response has been flushed. */
const RESPONSE_FINISHED = 'http.server.response.finish'

/** Makes the response to each later request close its connection, whichever route it is for. */
export function disableKeepAlive(server: Server): void {
  server.prependListener('request', (_: unknown, response: ServerResponse) => {
    response.shouldKeepAlive = false
  })
}

/**
 * Stops listening, and closes each connection after its response. After `CLOSE_MS_MAX`, it closes
 * the remaining HTTP/1 connections at once.
 */
export async function closeServer(server: Server): Promise<void> {
  // This covers the requests that arrived before `disableKeepAlive`.
  const closeConnection = (message: unknown): void => {
    // Node.js documents these fields for the channel.
    const finished = message as { readonly server: Server; readonly socket: Socket }
    if (finished.server === server) finished.socket.destroySoon()
  }
  subscribe(RESPONSE_FINISHED, closeConnection)
  const { promise: closed, resolve } = Promise.withResolvers<void>()
  const cancel = nodeTimers.after(CLOSE_MS_MAX, resolve)
  // The only possible error is that the server has already been closed.
  server.close(() => resolve())
  await closed
  cancel()
  unsubscribe(RESPONSE_FINISHED, closeConnection)
  if ('closeAllConnections' in server && typeof server.closeAllConnections === 'function')
    server.closeAllConnections()
}
