/**
 * Identifies the peers of TLS connections, and closes the connections that are no longer trusted.
 *
 * Invariants:
 *   only-verified-peers-are-admitted: A connection is admitted only if OpenSSL verified it in a full handshake, its
 *     chain is trusted by the current CAs, and its SPIFFE ID belongs to this system.
 *   untrusted-peers-are-disconnected: `review` destroys every connection whose peer has expired or lost its CA, and no
 *     other.
 *   old-certificate-connections-are-retired: `review` retires every connection that was made with a previous
 *     certificate of ours, so that it is replaced before the peer stops trusting that certificate.
 */
import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { escapeText } from '../../core/base/errors/escape.ts'
import type { ServiceIdentities } from '../policy/service-identity.ts'
import { nodeClock } from '../../core/base/world/node.ts'
import type { VerifiedPeer } from '../../core/http/node/verified-peer.ts'
import {
  type PresentedCertificate,
  spiffeIdOf,
  toChain,
  trustedUntilMs,
} from './certificate-chain.ts'
import type { CertificateFiles, KeyPair, TlsCredentials, TrustBundle } from './certificate-files.ts'

interface OpenConnection {
  readonly peer: VerifiedPeer
  readonly chain: readonly X509Certificate[]
  /** The certificate that we presented. */
  readonly ownPair: KeyPair
  /** The CAs with which `untilMs` was computed. */
  bundle: TrustBundle
  untilMs: number
}

/** Authenticates the incoming and outgoing connections of one service. */
export class Authenticator {
  readonly identities: ServiceIdentities
  readonly #files: CertificateFiles
  readonly #open = new Map<TLSSocket, OpenConnection>()
  readonly #report: (detail: string) => void

  /** `report` receives the reason for each connection that `review` destroys. */
  constructor(
    files: CertificateFiles,
    identities: ServiceIdentities,
    report: (detail: string) => void,
  ) {
    this.#files = files
    this.identities = identities
    this.#report = report
  }

  get credentials(): TlsCredentials {
    return this.#files.current
  }

  /**
   * Returns the peer of a completed handshake and tracks the connection until it closes, or returns
   * the reason for rejecting it.
   */
  admit(
    socket: TLSSocket,
    presented: PresentedCertificate,
    ownPair: KeyPair,
  ): VerifiedPeer | string {
    if (presented.raw === undefined) return 'it sent no certificate'
    if (!socket.authorized)
      return `its certificate is invalid (${String(socket.authorizationError)})`
    if (socket.isSessionReused()) return 'it resumed a session'
    const chain = toChain(presented)
    const { bundle } = this.credentials
    const untilMs = trustedUntilMs(chain, bundle.certificates, nodeClock.wallMs())
    if (chain[0] === undefined || untilMs === undefined) return 'it has no trusted certificate'
    const id = spiffeIdOf(chain[0])
    if (id === undefined) return 'its certificate is not a leaf with exactly one SPIFFE ID'
    const name = this.identities.nameOf(id)
    if (name === undefined)
      return `${escapeText(id.slice(0, 200))} is not an identity of this system`
    const peer = { name, isRetired: false }
    this.#open.set(socket, { peer, chain, ownPair, bundle, untilMs })
    socket.once('close', () => this.#open.delete(socket))
    return peer
  }

  /** Applies the current time and credentials to the open connections. */
  review(): void {
    const { pair, bundle } = this.credentials
    const nowMs = nodeClock.wallMs()
    // A peer has many connections with the same chain, whose signatures are checked only once.
    const results = new Map<string, number>()
    for (const [socket, connection] of this.#open) {
      const { peer, chain } = connection
      if (connection.bundle !== bundle || nowMs >= connection.untilMs) {
        const key = chain.map(({ fingerprint256 }) => fingerprint256).join()
        connection.untilMs =
          results.get(key) ?? trustedUntilMs(chain, bundle.certificates, nowMs) ?? 0
        connection.bundle = bundle
        results.set(key, connection.untilMs)
      }
      if (nowMs >= connection.untilMs) {
        socket.destroy()
        this.#report(
          `closed a connection with ${peer.name}, whose certificate expired or is no longer trusted`,
        )
      } else if (connection.ownPair !== pair) {
        peer.isRetired = true
      }
    }
  }

  /** Destroys all connections, because nothing will review them any more. */
  close(): void {
    for (const socket of this.#open.keys()) socket.destroy()
  }
}
