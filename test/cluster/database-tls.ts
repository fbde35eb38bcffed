/** The certificate of the PostgreSQL nodes, which accept only TLS, and the URLs that verify it. */
import { join } from 'node:path'
import { DATA_DIRECTORY, type Host, run } from './host.ts'
import { findFaketime } from './programs.ts'

/** The name under which the applications reach the database. */
export const PRIMARY_HOST_NAME = 'primary'

export const CERTIFICATE_FILE = join(DATA_DIRECTORY, 'postgres.crt')
export const KEY_FILE = join(DATA_DIRECTORY, 'postgres.key')

/** Creates one self-signed certificate for all nodes. */
export function createDatabaseCertificate(nodes: readonly Host[]): void {
  const names = [`DNS:${PRIMARY_HOST_NAME}`, ...nodes.map(({ address }) => `IP:${address}`)]
  const command = `openssl req -x509 -subj /CN=postgres -addext subjectAltName=${names.join()}
    -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ${KEY_FILE} -out ${CERTIFICATE_FILE}`
  // It must also be valid for a host whose clock is behind.
  run(['env', `LD_PRELOAD=${findFaketime()}`, 'FAKETIME=-1d', ...command.split(/\s+/)])
}

export function databaseUrl(user: string, database: string, host = PRIMARY_HOST_NAME): string {
  return `postgres://${user}@${host}/${database}?sslmode=verify-full&sslrootcert=${CERTIFICATE_FILE}`
}
