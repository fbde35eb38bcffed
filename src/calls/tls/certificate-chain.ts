/**
 * Parses certificates, and decides how long an established connection remains trusted.
 *
 * OpenSSL verifies a chain fully, but only during the handshake. `trustedUntilMs` repeats the parts
 * whose result can change later: the validity periods, and whether the root is still trusted.
 */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate } from 'node:tls'

/** The maximum number of certificates in a peer's chain that are considered. */
const CHAIN_LENGTH_MAX = 8

const PEM_BLOCK = /-----BEGIN ([A-Z\d ]+)-----[^-]+-----END \1-----/g

/**
 * Returns the certificates in a PEM file, ignoring keys and comments. Throws if there are none, or
 * if a block is incomplete.
 */
export function parseCertificates(pem: string): readonly [X509Certificate, ...X509Certificate[]] {
  if (/^-/m.test(pem.replaceAll(PEM_BLOCK, ''))) throw new Error('a PEM block is incomplete')
  const [first, ...rest] = [...pem.matchAll(PEM_BLOCK)]
    .filter(([, label]) => label === 'CERTIFICATE')
    .map(([block]) => new X509Certificate(block))
  if (first === undefined) throw new Error('it contains no certificate')
  return [first, ...rest]
}

/**
 * Returns the SPIFFE ID of a leaf certificate. The X509-SVID specification requires exactly one URI
 * name, and forbids a CA as a leaf.
 */
export function spiffeIdOf(certificate: X509Certificate): string | undefined {
  // Node.js escapes commas inside names, so a name cannot pretend to be two.
  const uris = (certificate.subjectAltName ?? '').split(', ').filter((n) => n.startsWith('URI:'))
  return uris.length === 1 && !certificate.ca ? uris[0]?.slice('URI:'.length) : undefined
}

/** The result of `getPeerCertificate(true)`. It is empty if the peer sent no certificate. */
export type PresentedCertificate = Partial<DetailedPeerCertificate>

/** Returns the certificates that a peer presented, starting with its own. */
export function toChain(presented: PresentedCertificate): readonly X509Certificate[] {
  const chain: X509Certificate[] = []
  let next: PresentedCertificate | undefined = presented
  while (next?.raw !== undefined && chain.length < CHAIN_LENGTH_MAX) {
    chain.push(new X509Certificate(next.raw))
    // A root is its own issuer.
    next = next.issuerCertificate === next ? undefined : next.issuerCertificate
  }
  return chain
}

/**
 * Returns the time at which the first certificate on the path from `chain[0]` to a root in `bundle`
 * expires, or `undefined` if there is no path that is valid at `nowMs`.
 */
export function trustedUntilMs(
  chain: readonly X509Certificate[],
  bundle: readonly X509Certificate[],
  nowMs: number,
): number | undefined {
  const issuers = [...bundle, ...chain.slice(1)].filter(({ ca }) => ca)
  const visited = new Set<X509Certificate>()
  const visit = (certificate: X509Certificate): number | undefined => {
    const expiresMs = certificate.validToDate.getTime()
    if (visited.has(certificate) || nowMs >= expiresMs) return undefined
    visited.add(certificate)
    if (nowMs < certificate.validFromDate.getTime()) return undefined
    if (bundle.includes(certificate) && certificate.checkIssued(certificate)) return expiresMs
    for (const issuer of issuers) {
      const isSigned = certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
      const untilMs = isSigned ? visit(issuer) : undefined
      if (untilMs !== undefined) return Math.min(expiresMs, untilMs)
    }
    return undefined
  }
  return chain[0] === undefined ? undefined : visit(chain[0])
}
