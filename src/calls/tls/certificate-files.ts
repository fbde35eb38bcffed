/**
 * Loads a certificate, its key and the trusted CAs from files, and reloads them when they change.
 *
 * Invariants:
 *   only-valid-pairs-are-loaded: The pair in use was complete, matching, of the expected identity, usable by a client
 *     and a server, and trusted when it was loaded. Anything else leaves the previous pair in use and is reported.
 *   reload-needs-two-equal-reads: A change is applied only after two consecutive reads agree. A file that is cut off
 *     between two certificates looks valid, and a certificate and its key are not written at once.
 *   authorities-reload-independently: The CAs are reloaded independently of the pair, so a broken pair cannot delay the
 *     removal of a CA.
 *
 * Rejected: `fs.watch`, which misses Kubernetes' symlink swap and changes on network file systems.
 */
import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import { formatTimestamp } from '../../core/base/world/timestamp.ts'
import { nodeClock } from '../../core/base/world/node.ts'
import { parseCertificates, spiffeIdOf, trustedUntilMs } from './certificate-chain.ts'

/** The paths of the PEM files. */
export interface CertificatePaths {
  readonly certFile: string
  readonly keyFile: string
  readonly caFile: string
}

/** A certificate chain and its private key. */
export interface KeyPair {
  readonly cert: string
  readonly key: string
  readonly chain: readonly [X509Certificate, ...X509Certificate[]]
}

/** The trusted CAs. */
export interface TrustBundle {
  readonly ca: string
  readonly certificates: readonly X509Certificate[]
}

/** What a handshake needs. `pair` and `bundle` stay the same objects until their files change. */
export interface TlsCredentials {
  readonly pair: KeyPair
  readonly bundle: TrustBundle
  readonly options: SecureContextOptions
  readonly context: SecureContext
}

/** The text of a file, or the error code of the attempt to read it. */
type FileContent = { readonly text: string } | { readonly code: string }
type Contents = Readonly<Record<keyof CertificatePaths, FileContent>>

/** A certificate is reported as overdue for renewal in this last fraction of its lifetime. */
const OVERDUE_FRACTION = 0.1

/** One certificate serves both ends of connections (RFC 5280, section 4.2.1.12). */
const REQUIRED_USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }

/** The current credentials of one service. */
export class CertificateFiles {
  readonly #paths: CertificatePaths
  readonly #id: string
  #current: TlsCredentials
  #lastRead: string

  private constructor(paths: CertificatePaths, id: string, contents: Contents) {
    this.#paths = paths
    this.#id = id
    this.#lastRead = JSON.stringify(contents)
    const bundle = this.#toBundle(contents)
    this.#current = this.#toCredentials(this.#toPair(contents, bundle), bundle)
  }

  /** Loads the files of the identity `id`. @throws HF_CERTIFICATE_INVALID (effect none) */
  static async open(paths: CertificatePaths, id: string): Promise<CertificateFiles> {
    return new CertificateFiles(paths, id, await readAll(paths))
  }

  get current(): TlsCredentials {
    return this.#current
  }

  /** Reads the files again and applies what is valid. Returns the problems that it found. */
  async reload(): Promise<readonly unknown[]> {
    const contents = await readAll(this.#paths)
    const previousRead = this.#lastRead
    this.#lastRead = JSON.stringify(contents)
    if (this.#lastRead !== previousRead) return []
    const problems: unknown[] = []
    const attempt = (step: () => void): void => {
      try {
        step()
      } catch (error) {
        problems.push(error)
      }
    }
    attempt(() => {
      if (this.#text(contents, 'caFile') === this.#current.bundle.ca) return
      this.#current = this.#toCredentials(this.#current.pair, this.#toBundle(contents))
      this.#assertTrusted(this.#current.pair, this.#current.bundle)
    })
    attempt(() => {
      const { pair, bundle } = this.#current
      const [cert, key] = [this.#text(contents, 'certFile'), this.#text(contents, 'keyFile')]
      if (cert === pair.cert && key === pair.key) return
      this.#current = this.#toCredentials(this.#toPair(contents, bundle), bundle)
    })
    attempt(() => this.#assertRenewed())
    return problems
  }

  #toBundle(contents: Contents): TrustBundle {
    const ca = this.#text(contents, 'caFile')
    return { ca, certificates: this.#parse('caFile', () => parseCertificates(ca)) }
  }

  #toPair(contents: Contents, bundle: TrustBundle): KeyPair {
    const [cert, key] = [this.#text(contents, 'certFile'), this.#text(contents, 'keyFile')]
    const chain = this.#parse('certFile', () => parseCertificates(cert))
    const privateKey = this.#parse('keyFile', () => createPrivateKey(key))
    if (!chain[0].checkPrivateKey(privateKey))
      throw this.#invalid('keyFile', `is not the key of ${this.#paths.certFile}`)
    const id = spiffeIdOf(chain[0])
    if (id !== this.#id)
      throw this.#invalid('certFile', `has ${id ?? 'no single SPIFFE ID'}, expected ${this.#id}`)
    for (const [usage, oid] of Object.entries(REQUIRED_USAGES)) {
      // An issuer's limits apply too.
      if (chain.some((each) => !allowsUsage(each, oid)))
        throw this.#invalid('certFile', `does not allow the extended key usage ${usage}`)
    }
    const pair = { cert, key, chain }
    this.#assertTrusted(pair, bundle)
    return pair
  }

  #toCredentials(pair: KeyPair, bundle: TrustBundle): TlsCredentials {
    const { cert, key } = pair
    const options = { cert, key, ca: bundle.ca, minVersion: 'TLSv1.3' } as const
    const context = this.#parse('certFile', () => createSecureContext(options))
    return { pair, bundle, options, context }
  }

  #assertTrusted({ chain }: KeyPair, { certificates }: TrustBundle): void {
    const nowMs = nodeClock.wallMs()
    if (trustedUntilMs(chain, certificates, nowMs) !== undefined) return
    const [fromMs, toMs] = validityOf(chain[0])
    throw this.#invalid(
      'certFile',
      nowMs < fromMs || nowMs >= toMs
        ? `is valid only from ${formatTimestamp(fromMs)} to ${formatTimestamp(toMs)}`
        : `does not lead to a valid root certificate in ${this.#paths.caFile}`,
    )
  }

  #assertRenewed(): void {
    const [fromMs, toMs] = validityOf(this.#current.pair.chain[0])
    const remainingMs = toMs - nodeClock.wallMs()
    if (remainingMs > OVERDUE_FRACTION * (toMs - fromMs)) return
    const expiry = `${remainingMs > 0 ? 'expires' : 'expired'} at ${formatTimestamp(toMs)}`
    throw this.#invalid('certFile', `has not been renewed, and the certificate in use ${expiry}`)
  }

  #text(contents: Contents, file: keyof CertificatePaths): string {
    const content = contents[file]
    if ('text' in content) return content.text
    throw this.#invalid(file, `cannot be read (${content.code})`)
  }

  /** The parsers' messages never quote their input, so they are safe to report. */
  #parse<T>(file: keyof CertificatePaths, parse: () => T): T {
    try {
      return parse()
    } catch (error) {
      throw this.#invalid(file, `is invalid: ${isError(error) ? error.message : ''}`)
    }
  }

  #invalid(file: keyof CertificatePaths, problem: string): HoldfastError {
    const path = this.#paths[file]
    const label = path.includes('-----') ? `${file}, which must be a path,` : path
    return new HoldfastError('HF_CERTIFICATE_INVALID', { detail: `${label} ${problem}` })
  }
}

/** A certificate without the extension allows every usage. The types of Node.js omit that case. */
function allowsUsage(certificate: { readonly keyUsage?: readonly string[] }, oid: string): boolean {
  return certificate.keyUsage?.includes(oid) ?? true
}

function validityOf(certificate: X509Certificate): readonly [fromMs: number, toMs: number] {
  return [certificate.validFromDate.getTime(), certificate.validToDate.getTime()]
}

async function readAll(paths: CertificatePaths): Promise<Contents> {
  const [certFile, keyFile, caFile] = await Promise.all([
    read(paths.certFile),
    read(paths.keyFile),
    read(paths.caFile),
  ])
  return { certFile, keyFile, caFile }
}

async function read(path: string): Promise<FileContent> {
  return readFile(path, 'utf8').then(
    (text) => ({ text }),
    (error: NodeJS.ErrnoException) => ({ code: error.code ?? 'unknown error' }),
  )
}
