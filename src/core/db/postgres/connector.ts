/**
 * Opens connections to one database, directly or through a pooler.
 *
 * Invariants:
 *   connector-errors-omit-the-password: No error message or cause contains the password.
 *   one-schema-per-connector: All connections of a connector use the same schema for Holdfast's tables.
 *   timeout-covers-whole-connect: The timeout covers the credentials, the handshake and the inspection of the session.
 *   tls-is-used-if-required: If nothing says whether to use TLS, it is used if the server insists, like libpq's
 *     `sslmode=allow`.
 */
import { Socket } from 'node:net'
import { addAbortSignal } from 'node:stream'
import pg, { type ClientConfig } from 'pg'
import { toPathElement } from '../framework-schema.ts'
import { noteServerEncoding } from '../server-encoding.ts'
import { assertParameterSpelling } from '../url-parameters.ts'
import { assert } from '../../base/errors/assert.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import { nodeTimers } from '../../base/world/node.ts'
import { SessionRoutines } from '../session-routines.ts'
import { keepalivesStatement } from './abandoned-transactions.ts'
import { PgConnection } from './connection.ts'
import { codeOf, mayRequireTls, toUnreachableError } from './connection-errors.ts'
import { type CredentialsProvider, requestCredentials } from './credentials.ts'
import {
  describeSession,
  INSPECT_SESSION,
  parseOptions,
  type SessionRow,
  type Settings,
  toLocalSettings,
} from './session.ts'
import { SELECT_SESSION_SETTINGS, SessionCleaner, type SessionSetting } from './session-cleaner.ts'
import { describeServer, isAmbiguous, parseUrl } from './url.ts'
import { resolveUrlSchema, toUrlSchemaOption, type UrlSchema } from './url-schema.ts'
import { PreparedStatements, trackingProbe } from './prepared-statements.ts'

/** The timeout for a connection that no caller's deadline limits. */
export const CONNECT_MS_MAX = 10_000

/** The statement timeout, which equals the longest deadline that a caller can have. */
const STATEMENT_MS_MAX = 60_000

/** The idle time after which a connection starts sending TCP keepalive probes, in milliseconds. */
const KEEP_ALIVE_DELAY_MS = 30_000

/** The parameters of a URL that `pg` sends at startup, besides `options`. */
const TIMEOUTS = [
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
] as const

const NO_SETTINGS = Object.fromEntries([...TIMEOUTS, 'options'].map((name) => [name, undefined]))

/** Holdfast's own `search_path` ends with the schemas in which servers keep extensions. */
const SHARED_SCHEMAS = 'public,extensions'

/** How to reach a database. */
export interface ConnectionOptions {
  /**
   * The connection URL, such as `postgres://user:password@host:5432/name`. It may have any form
   * that `pg` accepts, and may lead to a pooler such as PgBouncer. Prisma's `?schema=` puts that
   * schema on the search path.
   */
  readonly url: string
  /**
   * Called before each new connection, for credentials that rotate. If it fails or is too slow, the
   * connection fails with HF_DB_UNREACHABLE (effect none).
   *
   * @defaultValue the credentials in `url`
   */
  readonly credentials?: CredentialsProvider | undefined
  /** A schema to put first on the search path. @defaultValue none */
  readonly schemaName?: string | undefined
  /** Settings of `pg` that a URL cannot express, such as `ssl` and `stream`. Those of the URL take precedence. @defaultValue none */
  readonly driver?: object | undefined
}

/** Opens connections and remembers what the first ones revealed. */
export class Connector {
  /** Names the server without revealing the password. */
  readonly description: string
  readonly #options: ConnectionOptions
  readonly #isHidden: boolean
  #rejectsSettings = false
  #requiresTls = false
  #schema: string | undefined
  /** The URL's `?schema=`. */
  readonly #urlSchemaName: string | undefined
  #urlSchema: UrlSchema | undefined
  readonly #preparingPause = { untilMs: 0 }
  readonly #routines = new SessionRoutines()

  /**
   * @param isHidden - True if errors must not name the server.
   * @throws HF_CONFIG_INVALID (effect none) if the URL is invalid.
   */
  constructor(options: ConnectionOptions, isHidden: boolean = isAmbiguous(options.url)) {
    this.description = describeServer(options.url, isHidden)
    this.#isHidden = isHidden
    this.#options = options
    assertParameterSpelling(options.url)
    const { schema } = parseUrl(options.url)
    this.#urlSchemaName = typeof schema === 'string' && schema !== '' ? schema : undefined
  }

  /** @throws HF_DB_UNREACHABLE or HF_CONFIG_INVALID (effect none) */
  async open(timeoutMs: number): Promise<PgConnection> {
    const timeout = new AbortController()
    const { promise: expired, reject } = Promise.withResolvers<never>()
    const cancel = nodeTimers.after(Math.max(1, timeoutMs), () => {
      reject(new Error('timeout expired'))
      timeout.abort()
    })
    try {
      return await Promise.race([expired, this.#open(timeout.signal)])
    } catch (error) {
      if (isHoldfastError(error, 'HF_CONFIG_INVALID')) throw error
      throw toUnreachableError(error, this.description, this.#isHidden)
    } finally {
      cancel()
    }
  }

  async #open(signal: AbortSignal): Promise<PgConnection> {
    const name = this.#options.schemaName === undefined ? this.#urlSchemaName : undefined
    if (name !== undefined && this.#urlSchema === undefined) {
      const probe = await this.#openSession(signal, undefined)
      const resolved = await resolveUrlSchema(probe, name).finally(() => probe.endInBackground())
      this.#urlSchema ??= resolved
    }
    let connection = await this.#openSession(signal, this.#urlSchema)
    try {
      await this.#enablePreparing(connection)
    } catch {
      // A pooler may reject a named statement, or close the connection that sends one.
      connection.destroy()
      connection = await this.#openSession(signal, this.#urlSchema)
    }
    const { session } = connection
    assert(session !== undefined, 'an open connection has been inspected')
    this.#schema ??= (this.#urlSchema ?? session).schema
    connection.session = { ...session, schema: this.#schema }
    return connection
  }

  async #openSession(signal: AbortSignal, urlSchema: UrlSchema | undefined): Promise<PgConnection> {
    const config = await this.#readConfig()
    if (urlSchema !== undefined)
      config.options = `${config.options ?? ''} ${urlSchema.options}`.trim()
    const sendsSettings = !this.#rejectsSettings
    let connection: PgConnection
    try {
      connection = await this.#connect(
        sendsSettings ? config : { ...config, ...NO_SETTINGS },
        signal,
      )
    } catch (error) {
      if (!sendsSettings || !isSettingRejected(error)) throw error
      this.#rejectsSettings = true
      return this.#openSession(signal, urlSchema)
    }
    try {
      await this.#inspect(connection, config, sendsSettings)
      return connection
    } catch (error) {
      connection.destroy()
      throw error
    }
  }

  /** See `tls-is-used-if-required`. */
  async #connect(config: ClientConfig, signal: AbortSignal): Promise<PgConnection> {
    const open = async (given: ClientConfig): Promise<PgConnection> => {
      signal.throwIfAborted()
      return PgConnection.open(given, () =>
        addAbortSignal(signal, given.stream?.() ?? new Socket()),
      )
    }
    const withTls = { ...config, ssl: { rejectUnauthorized: false } }
    if (this.#requiresTls) return open(withTls)
    return open(config).catch(async (refusal: unknown) => {
      const isDecided = config.ssl !== undefined || process.env['PGSSLMODE'] || pg.defaults.ssl
      if (isDecided || !mayRequireTls(refusal)) throw refusal
      const connection = await open(withTls).catch((error: unknown) => {
        throw error instanceof pg.DatabaseError ? error : refusal
      })
      this.#requiresTls = true
      return connection
    })
  }

  /** The URL is parsed each time, so that renewed certificate files are read. */
  async #readConfig(): Promise<ClientConfig> {
    const { url, credentials: provider, schemaName } = this.#options
    const driver: ClientConfig | undefined = this.#options.driver
    const credentials = provider && (await requestCredentials(provider))
    const parsed = parseUrl(url)
    const options = parsed.options ?? driver?.options ?? process.env['PGOPTIONS']
    const config: object = {
      application_name: 'holdfast',
      // This applies to statements outside a transaction, which set no timeout of their own.
      statement_timeout: STATEMENT_MS_MAX,
      ...driver,
      ...parsed,
      options:
        schemaName === undefined ? options : withSchemas(options, schemaName, this.#urlSchemaName),
      user: credentials?.user ?? parsed.user,
      password: credentials?.password ?? parsed.password,
      binary: false,
      keepAlive: true,
      // NAT gateways and firewalls silently drop connections that are idle for a few minutes.
      keepAliveInitialDelayMillis: KEEP_ALIVE_DELAY_MS,
    }
    return config
  }

  async #inspect(connection: PgConnection, config: ClientConfig, isSent: boolean): Promise<void> {
    const [inspected, , settings] = await connection.runPipelined<SessionRow & SessionSetting>([
      { text: INSPECT_SESSION, params: [] },
      keepalivesStatement(connection.processId),
      SELECT_SESSION_SETTINGS,
    ])
    connection.cleaner = new SessionCleaner(settings?.rows ?? [], this.#routines)
    let row: SessionRow | undefined = inspected?.rows[0]
    const isPooled = row?.pid !== connection.processId
    const requested = isPooled || !isSent ? settingsOf(config) : []
    if (requested.length > 0 && config.options) {
      const statements = [
        { text: toLocalSettings(requested).join('; ') },
        { text: INSPECT_SESSION, params: [] },
      ]
      row = (await connection.runPipelined<SessionRow>(statements))[1]?.rows[0]
    }
    if (row !== undefined) noteServerEncoding(row.encoding)
    connection.session = describeSession(row, isPooled, requested)
  }

  /** Each connection is probed, because one address can lead to several poolers. */
  async #enablePreparing(connection: PgConnection): Promise<void> {
    const isPooled = connection.session?.isPooled === true
    const prepared = new PreparedStatements(this.#preparingPause, { isPooled })
    if (!isPooled || (await connection.runPipelined([trackingProbe()]))[0]?.rowCount === 1)
      connection.prepared = prepared
  }
}

/** Puts schemas in front of the search path that the options set. The last setting of a name counts. */
function withSchemas(options = '', schemaName: string, urlSchema: string | undefined): string {
  const [, path = SHARED_SCHEMAS] = /.*search_path=((?:\\.|\S)+)/s.exec(options) ?? []
  const schemas = [schemaName].concat(urlSchema ?? []).map(toPathElement)
  const recorded = urlSchema === undefined ? '' : toUrlSchemaOption(urlSchema)
  return `${options} -c search_path=${schemas.join()},${path} ${recorded}`.trim()
}

function settingsOf(config: ClientConfig): Settings {
  const timeouts = TIMEOUTS.filter((name) => Boolean(config[name])).map(
    (name) => [name, String(config[name])] as const,
  )
  return [...parseOptions(config.options ?? ''), ...timeouts]
}

/** PgBouncer has no specific code for this. 0A000 is feature_not_supported. */
function isSettingRejected(error: unknown): boolean {
  return codeOf(error) === '0A000' || /startup (?:parameter|option)/i.test(String(error))
}
