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
import { SET_KEEPALIVES } from './abandoned-transactions.ts'
import { decidesTls, type OwnClientConfig, toClientConfig, withTls } from './client-config.ts'
import { PgConnection } from './connection.ts'
import { codeOf, lacksTls, mayRequireTls, toUnreachableError } from './connection-errors.ts'
import { type CredentialsProvider, requestCredentials } from './credentials.ts'
import { describeSession, INSPECT_SESSION, type SessionRow, toLocalSettings } from './session.ts'
import { SELECT_SESSION_SETTINGS, SessionCleaner, type SessionSetting } from './session-cleaner.ts'
import { findMissingSettings, withoutSettings } from './startup-options.ts'
import { describeServer, isAmbiguous, parseUrl } from './url.ts'
import { resolveUrlSchema, toUrlSchemaOption, type UrlSchema } from './url-schema.ts'
import { PreparedStatements, trackingProbe } from './prepared-statements.ts'

/** The timeout for a connection that no caller's deadline limits. */
export const CONNECT_MS_MAX = 10_000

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

  /**
   * @param stop - Ends the attempt. It has no effect on a connection that is open.
   * @throws HF_DB_UNREACHABLE or HF_CONFIG_INVALID (effect none)
   */
  async open(timeoutMs: number, stop?: AbortSignal): Promise<PgConnection> {
    const timeout = new AbortController()
    const { promise: expired, reject } = Promise.withResolvers<never>()
    const expire = (): void => {
      reject(new Error('timeout expired'))
      timeout.abort()
    }
    const cancel = nodeTimers.after(Math.max(1, timeoutMs), expire)
    if (stop?.aborted === true) expire()
    stop?.addEventListener('abort', expire)
    try {
      return await Promise.race([expired, this.#open(timeout.signal)])
    } catch (error) {
      if (isHoldfastError(error, 'HF_CONFIG_INVALID')) throw error
      throw toUnreachableError(error, this.description, this.#isHidden)
    } finally {
      cancel()
      stop?.removeEventListener('abort', expire)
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
      connection = await this.#connect(sendsSettings ? config : withoutSettings(config), signal)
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
  async #connect(config: OwnClientConfig, signal: AbortSignal): Promise<PgConnection> {
    const open = async (given: OwnClientConfig): Promise<PgConnection> => {
      signal.throwIfAborted()
      return PgConnection.open(given, () =>
        addAbortSignal(signal, given.stream?.() ?? new Socket()),
      )
    }
    if (this.#requiresTls) return open(withTls(config))
    return open(config).catch(async (refusal: unknown) => {
      if (config.isTlsOptional === true && lacksTls(refusal)) return open({ ...config, ssl: false })
      if (decidesTls(config) || !mayRequireTls(refusal)) throw refusal
      const connection = await open(withTls(config)).catch((error: unknown) => {
        throw error instanceof pg.DatabaseError ? error : refusal
      })
      this.#requiresTls = true
      return connection
    })
  }

  /** The URL is parsed each time, so that renewed certificate files are read. */
  async #readConfig(): Promise<OwnClientConfig> {
    const { url, driver, credentials: provider, schemaName } = this.#options
    const config = toClientConfig(url, driver, provider && (await requestCredentials(provider)))
    if (schemaName === undefined) return config
    return { ...config, options: withSchemas(config.options, schemaName, this.#urlSchemaName) }
  }

  async #inspect(connection: PgConnection, config: ClientConfig, isSent: boolean): Promise<void> {
    let [row] = (await connection.query<SessionRow>(INSPECT_SESSION)).rows
    const isPooled = row?.pid !== connection.processId
    // A pooler may reject even the text of a statement that changes the session (no-state-behind-a-pooler).
    const keepalives = isPooled ? [] : [SET_KEEPALIVES]
    const results = await connection.runPipelined<SessionSetting>([
      ...keepalives,
      SELECT_SESSION_SETTINGS,
    ])
    connection.cleaner = new SessionCleaner(results.at(-1)?.rows ?? [], this.#routines)
    const requested = isPooled || !isSent ? await findMissingSettings(connection, config) : []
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

/** PgBouncer has no specific code for this. 0A000 is feature_not_supported. */
function isSettingRejected(error: unknown): boolean {
  return codeOf(error) === '0A000' || /startup (?:parameter|option)/i.test(String(error))
}
