/**
 * Opens mutual TLS connections to one service.
 *
 * Invariants:
 *   server-proves-it-is-callee: A socket is returned only after the server has proven that it is the callee, so no
 *     request reaches another service that has taken over the address.
 *   tls-ignores-the-scheme: The connection uses TLS whatever the scheme of the origin, because service discovery
 *     returns addresses as `http://` origins.
 */
import { isIP } from 'node:net'
import { connect } from 'node:tls'
import { afterIo, nodeClock, nodeTimers } from '../../core/base/world/node.ts'
import type { Connector } from '../http/connector.ts'
import { createSharedLookup } from '../http/dns-lookup.ts'
import type { Authenticator } from './authenticator.ts'

/** The timeout for the TCP connection, which is the same as without TLS. */
const CONNECT_MS_MAX = 1_000

/** The timeout for the handshake. A burst of requests starts many handshakes at once. */
const HANDSHAKE_MS_MAX = 5_000

const lookup = createSharedLookup()

/** Creates the connector for the service named `callee`. */
export function createTlsConnector(authenticator: Authenticator, callee: string): Connector {
  return async (origin) => {
    const url = new URL(origin)
    const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
    const { context, pair } = authenticator.credentials
    // In TLS 1.3, the server would reject it only after the request was sent.
    if (nodeClock.wallMs() >= pair.chain[0].validToDate.getTime())
      throw new Error('our own certificate has expired')
    const socket = connect({
      host,
      port: Number(url.port || (url.protocol === 'https:' ? 443 : 80)),
      ...(isIP(host) === 0 ? { servername: host } : {}),
      lookup,
      secureContext: context,
      // Explicit, so that NODE_TLS_REJECT_UNAUTHORIZED has no effect.
      rejectUnauthorized: true,
      // The SPIFFE ID is checked below instead of the host name.
      checkServerIdentity: () => undefined,
    })
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    let cancel = startTimeout(CONNECT_MS_MAX, 'connect', reject)
    socket.once('connect', () => {
      cancel()
      cancel = startTimeout(HANDSHAKE_MS_MAX, 'complete the TLS handshake', reject)
    })
    socket.once('secureConnect', resolve).on('error', reject)
    try {
      await promise
      const peer = authenticator.admit(socket, socket.getPeerCertificate(true), pair)
      if (typeof peer === 'string') throw new Error(`the server is not ${callee}: ${peer}`)
      if (peer.name !== callee) {
        const [actual, expected] = [peer.name, callee].map((n) => authenticator.identities.idOf(n))
        throw new Error(`the server is ${actual}, expected ${expected}`)
      }
      return socket.setNoDelay(true).setKeepAlive(true, 60_000)
    } catch (error) {
      socket.destroy()
      throw error
    } finally {
      cancel()
    }
  }
}

/** Pending I/O is processed first, so that a stall in this process is not blamed on the server. */
function startTimeout(ms: number, step: string, fail: (error: Error) => void): () => void {
  let isCanceled = false
  const cancel = nodeTimers.after(ms, () =>
    afterIo(() => {
      if (!isCanceled) fail(new Error(`could not ${step} within ${ms} ms`))
    }),
  )
  return () => {
    isCanceled = true
    cancel()
  }
}
