/**
 * Accepts mux connections on an existing HTTP server through the HTTP upgrade mechanism.
 *
 * Invariants:
 *   S1. Requests that do not ask for a mux upgrade are unaffected.
 *   S2. After `close`, no connection is accepted. It resolves when the last connection has closed.
 *   S3. The last response on a connection arrives, regardless of what the client sends in the
 *       meantime.
 */
import type { IncomingMessage, Server } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { WireHandler } from '../../base/world/index.ts'
import { verifiedPeers } from '../http/verified-peer.ts'
import { ServerConnection } from './server-connection.ts'
import { lingeringClose } from './lingering-close.ts'
import { PROTOCOL, MUX_PATH } from './frame.ts'
import {
  attachSocket,
  LINGER_MS_MAX,
  nodeEnvironment,
  createSocketTransport,
} from './socket-transport.ts'

/**
 * The server's idle timeout. It is longer than the client's, because a close by the server could
 * race with the next call.
 */
const IDLE_MS_MAX = 120_000

/** The mux connections of one HTTP server. */
export interface MuxServer {
  /** Stops accepting streams and resolves when all open streams have finished. */
  close(): Promise<void>
}

/** Returns true if the request asks for an upgrade to the mux protocol. */
export function isMuxUpgrade({ url, method, headers }: IncomingMessage): boolean {
  return method === 'GET' && url === MUX_PATH && headers.upgrade === PROTOCOL
}

/** Accepts mux connections on a server whose `shouldUpgradeCallback` is `isMuxUpgrade`. */
export function acceptMuxConnections(server: Server, handle: WireHandler): MuxServer {
  const open = new Set<ServerConnection>()
  let isClosing = false
  const allClosed = Promise.withResolvers<void>()
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    if (!(socket instanceof Socket) || isClosing || !isMuxUpgrade(request)) {
      socket.write('HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\n')
      return lingeringClose(socket)
    }
    const onClosed = (): void => {
      open.delete(muxConnection)
      if (isClosing && open.size === 0) allClosed.resolve()
    }
    // Use a lingering close, because the client may send WINDOW_UPDATE while the last response is
    // still in transit. A closed socket would send a reset, which discards that response.
    const end = (): void => lingeringClose(socket, LINGER_MS_MAX)
    const peer = verifiedPeers.get(socket)
    const muxConnection = new ServerConnection(
      { handle, onClosed, caller: peer?.name },
      { ...createSocketTransport(socket), end },
      nodeEnvironment,
    )
    open.add(muxConnection)
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${PROTOCOL}\r\n\r\n`,
    )
    const onIdle = (): void => {
      if (!muxConnection.isBusy()) muxConnection.shutdown()
    }
    attachSocket(socket, muxConnection.connection, { head, idleMs: IDLE_MS_MAX, onIdle })
    if (peer !== undefined) peer.onRetire = () => muxConnection.shutdown()
    if (peer?.isRetired === true) muxConnection.shutdown()
  })
  return {
    async close() {
      isClosing = true
      if (open.size === 0) allClosed.resolve()
      for (const muxConnection of open) muxConnection.shutdown()
      await allClosed.promise
    },
  }
}
