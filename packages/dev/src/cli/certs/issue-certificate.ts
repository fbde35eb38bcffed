/**
 * Creates X.509 certificates with P-256 keys, for development and tests.
 *
 * The library is slow to load, so import this module only when a certificate is needed.
 */
// oxlint-disable-next-line import/no-unassigned-import -- @peculiar/x509 requires this polyfill.
import 'reflect-metadata'
import * as x509 from '@peculiar/x509'
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto'
import { nodeClock, toDate } from 'holdfast/internal'

/** A certificate and its private key, in PEM. */
export interface IssuedCertificate {
  readonly cert: string
  readonly key: string
}

/** Describes the certificate to create. */
export interface CertificateRequest {
  readonly commonName: string
  /** The time from now until it expires. */
  readonly lifetimeMs: number
  /** The SPIFFE IDs. @defaultValue none */
  readonly uris?: readonly string[]
  /** True for a certificate that can sign others. @defaultValue false */
  readonly isCa?: boolean
  /** The extended key usages of a leaf. @defaultValue both */
  readonly usages?: readonly ('serverAuth' | 'clientAuth')[]
  /** @defaultValue the certificate is self-signed */
  readonly issuer?: IssuedCertificate
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

/** Certificates start this far in the past, in case the clock of a container is behind. */
const BACKDATE_MS = 60_000

/** Creates a key and a certificate for it. */
export async function issueCertificate(request: CertificateRequest): Promise<IssuedCertificate> {
  const { commonName, lifetimeMs, issuer } = request
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
  const parent = issuer === undefined ? undefined : new x509.X509Certificate(issuer.cert)
  const subject = [{ CN: [commonName] }]
  const nowMs = nodeClock.wallMs()
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: parent?.subjectName ?? subject,
    notBefore: toDate(nowMs + Math.min(lifetimeMs, 0) - BACKDATE_MS),
    notAfter: toDate(nowMs + lifetimeMs),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey:
      issuer === undefined
        ? keys.privateKey
        : createPrivateKey(issuer.key).toCryptoKey(ALGORITHM, false, ['sign']),
    extensions: [
      ...usageExtensions(request),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(parent?.publicKey ?? keys.publicKey),
    ],
  })
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' })
  return { cert: `${certificate.toString('pem')}\n`, key }
}

function usageExtensions(request: CertificateRequest): x509.Extension[] {
  const { isCa = false, uris = [], usages = ['serverAuth', 'clientAuth'] } = request
  const { keyCertSign, digitalSignature } = x509.KeyUsageFlags
  return [
    new x509.BasicConstraintsExtension(isCa, undefined, true),
    new x509.KeyUsagesExtension(isCa ? keyCertSign : digitalSignature, true),
    ...(isCa
      ? []
      : [
          new x509.ExtendedKeyUsageExtension(usages.map((name) => x509.ExtendedKeyUsage[name])),
          // Holdfast checks only the URI. The other names are for tools such as curl.
          new x509.SubjectAlternativeNameExtension([
            ...uris.map((value) => ({ type: 'url' as const, value })),
            { type: 'dns', value: 'localhost' },
            { type: 'ip', value: '127.0.0.1' },
          ]),
        ]),
  ]
}
