/**
 * Certificate authorities and certificate files for the tests of mutual TLS.
 */
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type CertificateRequest,
  issueCertificate,
  type IssuedCertificate,
} from '../../packages/dev/src/cli/certs/issue-certificate.ts'

export type { IssuedCertificate }

/** The identity pattern of the tests. */
export const IDENTITY = 'spiffe://shop.test/ns/shop/sa/{service}'

const DAY_MS = 86_400_000

/** Creates a root CA, or an intermediate one if `issuer` is given. */
export async function createCa(issuer?: IssuedCertificate): Promise<IssuedCertificate> {
  // All roots have the same name, so only their keys tell them apart.
  const role = issuer === undefined ? { commonName: 'root' } : { commonName: 'middle', issuer }
  return issueCertificate({ ...role, isCa: true, lifetimeMs: DAY_MS })
}

/** Issues the certificate of a service. */
export async function issueFor(
  name: string,
  issuer: IssuedCertificate,
  overrides: Partial<CertificateRequest> = {},
): Promise<IssuedCertificate> {
  const uris = [IDENTITY.replace('{service}', name)]
  return issueCertificate({ commonName: name, uris, issuer, lifetimeMs: DAY_MS, ...overrides })
}

/** The paths of one service's files. */
export interface TlsFiles {
  readonly certFile: string
  readonly keyFile: string
  readonly caFile: string
}

/** A temporary directory with a folder per service, laid out like a Kubernetes secret volume. */
export class SecretVolumes implements Disposable {
  readonly #directory = mkdtempSync(join(tmpdir(), 'holdfast-tls-'))
  #version = 0

  /** The environment variables that make `serve` use these volumes. */
  get environment(): Readonly<Record<string, string>> {
    const { certFile, keyFile, caFile } = this.pathsOf('{service}')
    return {
      HOLDFAST_TLS_CERT: certFile,
      HOLDFAST_TLS_KEY: keyFile,
      HOLDFAST_TLS_CA: caFile,
      HOLDFAST_IDENTITY: IDENTITY,
    }
  }

  pathsOf(name: string): TlsFiles {
    const path = (file: string): string => join(this.#directory, name, file)
    return { certFile: path('tls.crt'), keyFile: path('tls.key'), caFile: path('ca.crt') }
  }

  /** Replaces a service's files as the kubelet does, by swapping the symlink `..data`. */
  write(name: string, pair: IssuedCertificate, cas: readonly IssuedCertificate[]): TlsFiles {
    const folder = join(this.#directory, name)
    const version = `..${(this.#version += 1)}`
    const isNew = mkdirSync(folder, { recursive: true }) !== undefined
    mkdirSync(join(folder, version))
    const ca = cas.map(({ cert }) => cert).join('')
    const files = { 'tls.crt': pair.cert, 'tls.key': pair.key, 'ca.crt': ca }
    for (const [file, text] of Object.entries(files)) {
      writeFileSync(join(folder, version, file), text)
      if (isNew) symlinkSync(join('..data', file), join(folder, file))
    }
    symlinkSync(version, join(folder, '..data_tmp'))
    renameSync(join(folder, '..data_tmp'), join(folder, '..data'))
    return this.pathsOf(name)
  }

  [Symbol.dispose](): void {
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
