/**
 * An HTTPS server that accepts only clients with an identity of this system.
 *
 * Invariants:
 *   rejected-clients-are-never-parsed: No request of a rejected client is parsed.
 *   handshake-time-is-bounded: A handshake lasts at most `HANDSHAKE_MS_MAX`, however slowly the client sends.
 *   handshake-count-is-bounded: At most `HANDSHAKES_MAX` handshakes are in progress. A further one evicts the oldest of
 *     the address that has the most, so stalled handshakes cannot lock out other clients.
 *   tls-sessions-are-never-resumed: Sessions are never resumed, because resumption skips the verification of the
 *     certificate.
 */
import { constants } from 'node:crypto'
import type { Server, ServerOptions } from 'node:https'
import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { clientKey } from '../../core/http/client-address.ts'
import { FairSlots } from '../../core/http/fair-slots.ts'
import { afterUnref } from '../../core/base/world/node.ts'
import { verifiedPeers } from '../../core/http/node/verified-peer.ts'
import type { Authenticator } from './authenticator.ts'
import type { PresentedCertificate } from './certificate-chain.ts'
import type { KeyPair } from './certificate-files.ts'

/** The limits on handshakes in progress. */
export interface HandshakeLimits {
  readonly handshakeMsMax: number
  readonly handshakesMax: number
}

const HANDSHAKE_MS_MAX = 5_000
const HANDSHAKES_MAX = 1_024

/**
 * tls-sessions-are-never-resumed: without tickets, a session can be resumed only from a cache, and the server has none.
 */
const secureOptions = constants.SSL_OP_NO_TICKET

/** A handshake in progress. */
interface Handshake {
  readonly ownPair: KeyPair
  finish(): void
}

/** Creates the server. `report` receives the reason for each rejected client. */
export function createTlsServer(
  authenticator: Authenticator,
  options: ServerOptions,
  report: (detail: string) => void,
  limits: HandshakeLimits = { handshakeMsMax: HANDSHAKE_MS_MAX, handshakesMax: HANDSHAKES_MAX },
): Server {
  let { credentials } = authenticator
  const server = process.getBuiltinModule('node:https').createServer({
    ...options,
    ...credentials.options,
    secureOptions,
    requestCert: true,
    // The handler of 'secureConnection' rejects the client, because Node.js would not say why.
    rejectUnauthorized: false,
  })
  const handshakes = new Map<string, Handshake>()
  const slots = new FairSlots<Socket>(limits.handshakesMax)
  server.prependListener('connection', (socket: Socket) => {
    if (credentials !== authenticator.credentials) {
      credentials = authenticator.credentials
      server.setSecureContext({ ...credentials.options, secureOptions })
    }
    const key = connectionKey(socket)
    const cancel = afterUnref(limits.handshakeMsMax, () => socket.destroy())
    const finish = (): void => {
      cancel()
      slots.delete(socket)
      if (handshakes.get(key)?.finish === finish) handshakes.delete(key)
    }
    handshakes.set(key, { ownPair: credentials.pair, finish })
    socket.once('close', finish)
    slots.add(clientKey(socket.remoteAddress), socket)?.destroy()
  })
  const presentedBy = recordPresentedCertificates(server)
  const httpListeners = server.listeners('secureConnection')
  server.removeAllListeners('secureConnection').on('secureConnection', (socket: TLSSocket) => {
    const handshake = handshakes.get(connectionKey(socket))
    handshake?.finish()
    const peer =
      handshake === undefined
        ? 'it disconnected'
        : authenticator.admit(socket, presentedBy(socket), handshake.ownPair)
    if (typeof peer === 'string') {
      report(`rejected a client at ${socket.remoteAddress}: ${peer}`)
      socket.destroy()
      return
    }
    verifiedPeers.set(socket, peer)
    // rejected-clients-are-never-parsed: the HTTP parser is attached only now.
    for (const listener of httpListeners) Reflect.apply(listener, server, [socket])
  })
  server.prependListener('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    // A TCP health check connects and disconnects, which is not worth a report.
    if (error.code?.startsWith('ERR_SSL_') === true)
      report(`rejected a client at ${socket.remoteAddress}: the handshake failed (${error.code})`)
    socket.destroy()
  })
  server.prependListener('request', ({ socket }, response) => {
    if (verifiedPeers.get(socket)?.isRetired === true) response.shouldKeepAlive = false
  })
  return server
}

/**
 * Returns a function that gives a client's certificate with its intermediates. Node.js 24 drops the
 * intermediates before it emits 'secureConnection', so they are read first. 'keylog' is the only
 * earlier event that always provides the TLS socket. Its key material is ignored.
 */
function recordPresentedCertificates(server: Server): (socket: TLSSocket) => PresentedCertificate {
  const presented = new WeakMap<TLSSocket, PresentedCertificate>()
  server.on('keylog', (_, socket) => {
    if (presented.has(socket)) return
    presented.set(socket, {})
    socket.prependOnceListener('secure', () =>
      presented.set(socket, socket.getPeerCertificate(true)),
    )
  })
  return (socket) => {
    const found = presented.get(socket) ?? {}
    presented.delete(socket)
    return found
  }
}

/** Node.js does not expose the TCP socket of a TLS socket, so they are matched by address. */
function connectionKey({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}
