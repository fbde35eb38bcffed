/**
 * Reads the settings of the admin port.
 *
 * Invariants:
 *   admin-port-needs-a-token: The port is opened only with a token, and outside the loopback interface only with TLS or
 *     explicit permission.
 *   admin-errors-omit-tokens: An error message never includes a token.
 */
import { isLoopback } from '../../http/client-address.ts'
import type { AdminToken } from '../../operate/registry.ts'
import { readRelease } from '../../telemetry/process/settings.ts'

/** The validated settings of the admin port. */
export interface AdminConfig {
  readonly host: string
  readonly port: number
  readonly tokens: readonly AdminToken[]
  readonly tls: { readonly certFile: string; readonly keyFile: string } | undefined
  /** Identifies the deployed code, such as a commit hash. */
  readonly release: string | null
}

type Environment = Readonly<Record<string, string | undefined>>

const TOKEN = /^(?:([\w.@-]{1,64}):)?([\w.~+/=-]{32,256})$/

/**
 * Returns the settings, or `undefined` if no port is set. A token without a port is valid, because
 * `holdfast console` reads the same variables.
 */
export function readAdminConfig(
  environment: Environment,
  problems: string[],
): AdminConfig | undefined {
  const port = environment['HOLDFAST_ADMIN_PORT']
  if (!port) return undefined
  if (!/^\d{1,5}$/.test(port) || Number(port) > 65_535)
    problems.push('HOLDFAST_ADMIN_PORT must be an integer from 0 to 65535')
  const host = environment['HOLDFAST_ADMIN_HOST'] || '127.0.0.1'
  const certFile = environment['HOLDFAST_ADMIN_TLS_CERT']
  const keyFile = environment['HOLDFAST_ADMIN_TLS_KEY']
  const tls = certFile && keyFile ? { certFile, keyFile } : undefined
  if (tls === undefined && (certFile || keyFile))
    problems.push('set both HOLDFAST_ADMIN_TLS_CERT and HOLDFAST_ADMIN_TLS_KEY, or neither')
  const allow = environment['HOLDFAST_ADMIN_ALLOW_PLAINTEXT'] || 'false'
  if (allow !== 'true' && allow !== 'false')
    problems.push('HOLDFAST_ADMIN_ALLOW_PLAINTEXT must be true or false')
  if (tls === undefined && allow !== 'true' && !isLoopback(host)) {
    problems.push(
      `the admin port on ${host} would receive its tokens in plain text: set HOLDFAST_ADMIN_TLS_CERT and HOLDFAST_ADMIN_TLS_KEY, or HOLDFAST_ADMIN_ALLOW_PLAINTEXT=true if a mesh or a proxy encrypts the traffic`,
    )
  }
  const release = readRelease(environment) ?? null
  return { host, port: Number(port), tokens: readAdminTokens(environment, problems), tls, release }
}

/** Returns the read-write tokens, and then the read-only ones. There must be at least one. */
export function readAdminTokens(environment: Environment, problems: string[]): AdminToken[] {
  const read = (variable: string, canWrite: boolean): AdminToken[] =>
    (environment[variable] ? environment[variable].split(',') : []).flatMap((entry) => {
      const [, name = canWrite ? 'admin' : 'read', secret] = TOKEN.exec(entry.trim()) ?? []
      if (secret !== undefined) return [{ name, secret, canWrite }]
      problems.push(
        `${variable} must list tokens of 32 to 256 characters, such as the output of \`openssl rand -hex 32\`, each with an optional prefix 'name:' (its value is not shown)`,
      )
      return []
    })
  const tokens = [
    ...read('HOLDFAST_ADMIN_TOKEN', true),
    ...read('HOLDFAST_ADMIN_READ_TOKEN', false),
  ]
  if (!environment['HOLDFAST_ADMIN_TOKEN'] && !environment['HOLDFAST_ADMIN_READ_TOKEN'])
    problems.push('the admin API needs HOLDFAST_ADMIN_TOKEN or HOLDFAST_ADMIN_READ_TOKEN')
  if (new Set(tokens.map(({ secret }) => secret)).size < tokens.length)
    problems.push('HOLDFAST_ADMIN_TOKEN and HOLDFAST_ADMIN_READ_TOKEN must not repeat a token')
  return tokens
}
