/**
 * Maintains the development CA and its certificates in `.holdfast/certs`.
 *
 * `ca.key` holds the CA's key and certificate, `ca.crt` only its certificate, and `<name>.pem` the
 * key and certificate of one service or client.
 *
 * Invariants:
 *   certificate-files-appear-atomically: Every file appears atomically and a key shares its file with its certificate,
 *     so processes that start at the same time agree on one CA and never read a mismatched pair.
 *   key-files-are-private: Files with a key are readable only by their owner.
 */
import { X509Certificate } from 'node:crypto'
import { existsSync, linkSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  type Config,
  HoldfastError,
  isForeign,
  nodeClock,
  nodeRandom,
  nodeTimers,
  type System,
  type TelemetryListener,
} from 'holdfast/internal'
import { ensureStateFolder } from '../state-dir.ts'
import type { CertificateRequest } from './issue-certificate.ts'

const DAY_MS = 86_400_000
const CA_LIFETIME_MS = 3_650 * DAY_MS
const LIFETIME_MS = 30 * DAY_MS
const RENEWAL_CHECK_MS = 3_600_000
const IDENTITY = 'spiffe://holdfast.localhost/svc/{service}'

type Variables = Readonly<Record<string, string>>

/**
 * Creates the CA if it is missing, and issues each certificate that is missing or past half of its
 * lifetime. Returns the environment variables that select the files.
 */
export async function ensureCertificates(
  directory: string,
  names: readonly string[],
): Promise<Variables> {
  const folder = resolve(ensureStateFolder(directory, 'certs'))
  const { pem, certificate: ca } = await ensureCa(join(folder, 'ca.key'))
  const issuer = { cert: ca.toString(), key: pem }
  writeAtomically(join(folder, 'ca.crt'), issuer.cert, renameSync)
  const issueFor = async (name: string): Promise<void> => {
    const file = join(folder, `${name}.pem`)
    const current = readCertificate(file)
    const remainingMs = (current?.validToDate.getTime() ?? 0) - nodeClock.wallMs()
    if (current?.verify(ca.publicKey) === true && remainingMs > LIFETIME_MS / 2) return
    const uris = [IDENTITY.replace('{service}', name)]
    const issued = await issue({ commonName: name, lifetimeMs: LIFETIME_MS, uris, issuer })
    writeAtomically(file, issued, renameSync)
  }
  await Promise.all(names.map(issueFor))
  return {
    HOLDFAST_TLS_CERT: join(folder, '{service}.pem'),
    HOLDFAST_TLS_KEY: join(folder, '{service}.pem'),
    HOLDFAST_TLS_CA: join(folder, 'ca.crt'),
    HOLDFAST_IDENTITY: IDENTITY,
  }
}

/**
 * Provides the certificates for `holdfast dev` and renews them until `stop` is called. It does
 * nothing if the environment already says how to protect the internal ports.
 */
export async function keepCertificatesCurrent(
  { name: service, external }: System,
  { security, directory, services }: Config,
  onTelemetry: TelemetryListener,
): Promise<{ readonly variables: Variables; stop(): void }> {
  if (security.kind !== 'plaintext' || security.isAllowed) return { variables: {}, stop: () => {} }
  const names = [...services, ...external.filter(isForeign).map(({ name }) => name)]
  const variables = await ensureCertificates(directory, names)
  const renew = (): void => {
    cancel = nodeTimers.after(RENEWAL_CHECK_MS, renew)
    ensureCertificates(directory, names).catch((error: unknown) => {
      const code = 'HF_CERTIFICATE_INVALID'
      onTelemetry({ type: 'error', service, operation: 'tls', code, error, traceId: undefined })
    })
  }
  let cancel = nodeTimers.after(RENEWAL_CHECK_MS, renew)
  return { variables, stop: () => cancel() }
}

async function ensureCa(file: string): Promise<{ pem: string; certificate: X509Certificate }> {
  if (!existsSync(file)) {
    const commonName = 'Holdfast development CA'
    const pem = await issue({ commonName, lifetimeMs: CA_LIFETIME_MS, isCa: true })
    try {
      // Unlike a rename, a link fails if another process has created the CA in the meantime.
      writeAtomically(file, pem, linkSync)
    } catch {
      // Some file systems have no hard links.
      if (!existsSync(file)) writeAtomically(file, pem, renameSync)
    }
  }
  const certificate = readCertificate(file)
  if (certificate !== undefined) return { pem: readFileSync(file, 'utf8'), certificate }
  throw new HoldfastError('HF_CERTIFICATE_INVALID', {
    detail: `the development CA in ${file} is damaged`,
    fix: 'Delete the file. A new CA is created on the next start.',
  })
}

async function issue(request: CertificateRequest): Promise<string> {
  const { cert, key } = await (await import('./issue-certificate.ts')).issueCertificate(request)
  return cert + key
}

function readCertificate(file: string): X509Certificate | undefined {
  try {
    return new X509Certificate(readFileSync(file))
  } catch {
    return undefined
  }
}

function writeAtomically(file: string, text: string, publish: typeof renameSync): void {
  const temporary = `${file}.${nodeRandom.hex(8)}.tmp`
  try {
    writeFileSync(temporary, text, { mode: text.includes('PRIVATE KEY') ? 0o600 : 0o644 })
    publish(temporary, file)
  } finally {
    rmSync(temporary, { force: true })
  }
}
