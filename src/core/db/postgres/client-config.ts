/**
 * Combines a URL with the options of the application's pool into the configuration of a `pg` client. As in `pg`, the
 * URL replaces the pool's options, and the `PG*` variables supply what neither has.
 */
import type { ConnectionOptions } from 'node:tls'
import pg, { type ClientConfig } from 'pg'
import { HoldfastError } from '../../base/errors/error.ts'
import type { DatabaseCredentials } from './credentials.ts'
import { parseUrl } from './url.ts'

/** The configuration of one of Holdfast's own clients. */
export interface OwnClientConfig extends ClientConfig {
  /** See `channel-binding.ts`. */
  readonly requiresChannelBinding?: boolean
  /** True if a server that has no TLS is used without it. */
  readonly isTlsOptional?: boolean
}

/** The statement timeout, which equals the longest deadline that a caller can have. */
const STATEMENT_MS_MAX = 60_000

/** The idle time after which a connection starts sending TCP keepalive probes, in milliseconds. */
const KEEP_ALIVE_DELAY_MS = 30_000

/**
 * What `pg` reads from a URL, except the parameters that change the protocol, and `query_timeout`. That one would
 * abandon a statement that the server still runs, and each of Holdfast's statements has a deadline already.
 */
const URL_SETTINGS = new Set([
  'host',
  'port',
  'database',
  'user',
  'password',
  'ssl',
  'sslnegotiation',
  'options',
  'application_name',
  'fallback_application_name',
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
])

/** `pg` connects without TLS for any other value of PGSSLMODE. */
const SSL_MODES = /^(?:disable|allow|prefer|require|verify-ca|verify-full|no-verify|)$/

/** The variables of libpq about security that `pg` does not read, and their parameters. */
const TLS_VARIABLES = {
  PGSSLROOTCERT: 'sslrootcert',
  PGSSLCERT: 'sslcert',
  PGSSLKEY: 'sslkey',
  PGSSLCRL: 'sslcrl',
  PGREQUIRESSL: 'requiressl',
  PGREQUIREAUTH: 'require_auth',
  PGGSSENCMODE: 'gssencmode',
}

/** `driver` has the options of the application's pool. @throws HF_CONFIG_INVALID (effect none) */
export function toClientConfig(
  url: string,
  driver: ClientConfig = {},
  credentials?: DatabaseCredentials,
): OwnClientConfig {
  const parsed = parseUrl(withTlsVariables(url, driver))
  const binding = readChannelBinding(parsed['channel_binding'])
  const config: OwnClientConfig = {
    fallback_application_name: 'holdfast',
    // This applies to statements outside a transaction, which set no timeout of their own.
    statement_timeout: STATEMENT_MS_MAX,
    ...driver,
    ...Object.fromEntries(Object.entries(parsed).filter(([name]) => URL_SETTINGS.has(name))),
    ...(credentials && { user: credentials.user ?? parsed.user, password: credentials.password }),
    ...(binding !== 'disable' && { enableChannelBinding: true }),
    requiresChannelBinding: binding === 'require',
    keepAlive: true,
    // NAT gateways and firewalls silently drop connections that are idle for a few minutes.
    keepAliveInitialDelayMillis: KEEP_ALIVE_DELAY_MS,
  }
  config.options ||= process.env['PGOPTIONS']
  assertTlsSetting(config.ssl)
  if (parsed['sslaccept'] === 'strict' && config.ssl !== false) return withVerification(config)
  return config.requiresChannelBinding === true && !decidesTls(config) ? withTls(config) : config
}

/** True if the configuration, PGSSLMODE or the defaults of `pg` say whether to use TLS. */
export function decidesTls({ ssl }: ClientConfig): boolean {
  const mode = process.env['PGSSLMODE'] ?? ''
  return ssl !== undefined || (mode !== '' && mode !== 'allow') || Boolean(pg.defaults.ssl)
}

/** Adds TLS without a check of the certificate, like libpq's `sslmode=require`. */
export function withTls(config: OwnClientConfig): OwnClientConfig {
  return { ...config, ssl: { rejectUnauthorized: false } }
}

/** Prisma's `sslaccept=strict` verifies the certificate. Like Prisma by default, it does not insist on TLS. */
function withVerification(config: OwnClientConfig): OwnClientConfig {
  const { ca, cert, key }: ConnectionOptions = Object(config.ssl)
  return { ...config, ssl: { ca, cert, key }, isTlsOptional: !decidesTls(config) }
}

/** If the variables name the host and decide about TLS, they describe this connection and not some other database. */
function withTlsVariables(url: string, driver: ClientConfig): string {
  const { env } = process
  const given = Object.entries(TLS_VARIABLES).filter(([variable]) => env[variable])
  if (given.length === 0 || driver.ssl !== undefined) return url
  const { host, ssl } = parseUrl(url)
  if (host || ssl !== undefined) return url
  const parameters = new URLSearchParams({ sslmode: env['PGSSLMODE'] ?? '' })
  for (const [variable, name] of given) parameters.set(name, env[variable] ?? '')
  return `${url}${url.includes('?') ? '&' : '?'}${parameters.toString()}`
}

function readChannelBinding(given: unknown): 'require' | 'prefer' | 'disable' {
  const value = given || process.env['PGCHANNELBINDING'] || 'disable'
  if (value === 'require' || value === 'prefer' || value === 'disable') return value
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: '`channel_binding` or PGCHANNELBINDING has an unknown value',
    fix: 'Use `require`, `prefer` or `disable`.',
  })
}

/** With any other text, `pg` throws in a socket's listener, which ends the process. */
function assertTlsSetting(ssl: unknown): void {
  if (typeof ssl === 'string' && !['', 'true', 'no-verify'].includes(ssl))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: "the pool's option `ssl` is a text that `pg` does not know",
      fix: 'Pass `true`, `false` or the options of `tls.connect`.',
    })
  if (ssl === undefined && !SSL_MODES.test(process.env['PGSSLMODE'] ?? ''))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'PGSSLMODE has an unknown value, with which `pg` would connect without TLS',
      fix: 'Use `verify-full`, `no-verify` or `disable`, in lower case.',
    })
}
