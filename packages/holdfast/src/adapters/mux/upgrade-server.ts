/**
 * Sessions into a server of HTTP: on its port, by an upgrade, beside whatever else it serves.
 *
 * Invariants:
 *   S1. A request that does not ask for a session is served as if there were none.
 *   S2. After `close` none begins, and it resolves when the last one has ended.
 *   S3. The last answer of a session arrives, whatever the caller says meanwhile.
 */
import type { IncomingMessage, Server } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { WireHandler } from '../../world/index.ts'
import { Answering } from './server-connection.ts'
import { hangUp } from './lingering-close.ts'
import { PROTOCOL, MUX_PATH } from './frame.ts'
import { join, LINGER_MS_MAX, surroundings, wireOver } from './socket-transport.ts'

/** Longer than the callers' own: whoever closes first loses the race with the next call. */
const IDLE_MS_MAX = 120_000

/** The sessions of one server. */
export interface Sessions {
  /** Lets no further stream begin, and resolves when all that began have ended. */
  close(): Promise<void>
}

/** True if this request asks for a session, and is not for HTTP. */
export function asksForSession({ url, method, headers }: IncomingMessage): boolean {
  return method === 'GET' && url === MUX_PATH && headers.upgrade === PROTOCOL
}

/** Accepts sessions on a server whose `shouldUpgradeCallback` is `asksForSession`. */
export function acceptSessions(server: Server, handle: WireHandler): Sessions {
  const open = new Set<Answering>()
  let isClosing = false
  const emptied = Promise.withResolvers<void>()
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    if (!(socket instanceof Socket) || isClosing || !asksForSession(request)) {
      socket.write('HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\n')
      return hangUp(socket)
    }
    const onEnded = (): void => {
      open.delete(session)
      if (isClosing && open.size === 0) emptied.resolve()
    }
    // The caller may grant something while the last answer is on its way to him.
    const end = (): void => hangUp(socket, LINGER_MS_MAX)
    const session = new Answering({ handle, onEnded }, { ...wireOver(socket), end }, surroundings)
    open.add(session)
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${PROTOCOL}\r\n\r\n`,
    )
    const onIdle = (): void => {
      if (!session.isBusy()) session.leave()
    }
    join(socket, session.link, { head, idleMs: IDLE_MS_MAX, onIdle })
  })
  return {
    async close() {
      isClosing = true
      if (open.size === 0) emptied.resolve()
      for (const session of open) session.leave()
      await emptied.promise
    },
  }
}
