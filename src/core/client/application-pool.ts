/**
 * Finds the application's database, from its `pg.Pool` or from `DATABASE_URL`. Holdfast opens connections of its own
 * with those settings.
 */
import type { ClientConfig, Pool, PoolConfig } from 'pg'
import { HoldfastError } from '../base/errors/error.ts'
import { type CredentialsProvider, passwordFromFile } from '../db/postgres/credentials.ts'
import type { Environment } from '../model/dependency.ts'

/** A `pg.Pool`. Holdfast reads its `options`, which every pool has but older versions of `@types/pg` do not declare. */
export interface PoolSettings {
  readonly totalCount: number
}

/** True for a `pg.Pool` of any copy of that package. */
export function isPool(value: unknown): value is Pool {
  return 'totalCount' in Object(value) && typeof Object(value).options === 'object'
}

/**
 * The options of a pool that also apply to Holdfast's connections, besides its address and its `options`. The others
 * govern the pool itself, or are timeouts of the client, for which Holdfast has its deadlines.
 */
const CLIENT_OPTIONS = new Set([
  'ssl',
  'sslnegotiation',
  'enableChannelBinding',
  'scramMaxIterations',
  'stream',
  'types',
  'application_name',
  'fallback_application_name',
  'statement_timeout',
  'lock_timeout',
  'idle_in_transaction_session_timeout',
])

/** The mistakes with which a URL is often pasted, each with what to say about it. */
const PASTED_FORMS: readonly (readonly [form: RegExp, problem: string])[] = [
  [/^psql\s/, 'is a whole `psql` command. Keep only its URL'],
  [/^["'`]/, 'includes its quotation marks'],
  [/^\s/, 'begins with a space'],
  [/:\[YOUR[-_]PASSWORD\]@/, 'still has the placeholder for the password'],
  [/^jdbc:/i, 'is a JDBC URL. Remove `jdbc:`'],
  [/^prisma[+:]/i, "leads to Prisma's HTTP service. Use the direct TCP URL of the database"],
  [/^https?:/i, "leads to an HTTP API. Use the provider's connection string for PostgreSQL"],
  [/^(?:mysql|mariadb|mongodb|redis|sqlserver|sqlite|libsql|file)/i, 'is not a PostgreSQL URL'],
]

/** The advice for a process that has only the variables of `psql`. An empty URL makes `pg` read them. */
export const PG_VARIABLES_FIX = 'To use the PG* variables, set DATABASE_URL=postgres://'

/** How Holdfast's own connections reach the application's database. */
export interface DatabaseAddress {
  readonly url: string
  readonly credentials: CredentialsProvider
  /** The settings of `pg` that a URL cannot express. */
  readonly driver: ClientConfig
  /** The most connections that the application's own pool opens. */
  readonly applicationConnections: number
}

/** The options that say how to reach the database. */
export interface DatabaseSource {
  readonly pool?: PoolSettings | undefined
  readonly environment?: Environment | undefined
  readonly databaseCredentials?: CredentialsProvider | undefined
}

/** Finds the database of `pool`, or else that of `DATABASE_URL`. @throws HF_CONFIG_INVALID (effect none) */
export async function locateDatabase(
  owner: string,
  source: DatabaseSource,
): Promise<DatabaseAddress> {
  const { pool, environment = process.env, databaseCredentials } = source
  const address = pool ? await readPool(pool) : readUrl(owner, environment)
  const passwordFile = environment['DATABASE_PASSWORD_FILE']
  return {
    ...address,
    credentials: async () =>
      (await (databaseCredentials ?? address.credentials)()) ??
      (passwordFile ? passwordFromFile(passwordFile)() : undefined),
  }
}

function readUrl(owner: string, environment: Environment): DatabaseAddress {
  const problems: string[] = []
  const url = readDatabaseUrl(environment, 'DATABASE_URL', problems)
  if (url !== undefined)
    return { url, credentials: () => undefined, driver: {}, applicationConnections: 0 }
  const [detail] = problems
  if (detail !== undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', { detail, fix: 'Correct the variable.' })
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${owner} has no database`,
    fix: `Pass the application's \`pg.Pool\` as \`pool\`, or set DATABASE_URL. ${PG_VARIABLES_FIX}`,
  })
}

/** Returns a variable, or `undefined` if it is unset or invalid. */
export function readDatabaseUrl(
  environment: Environment,
  name: string,
  problems: string[],
): string | undefined {
  const text = environment[name]
  if (text === undefined || text === '') return undefined
  // `pg` accepts forms that are not valid URLs, so the adapter checks the rest.
  const [, problem] = PASTED_FORMS.find(([form]) => form.test(text)) ?? []
  if (problem === undefined && /^(?:[a-z][\w+.-]*:\/\/|socket:|\/)/i.test(text)) return text
  const subject = problem === undefined ? name : `${name} ${problem}. It`
  problems.push(
    `${subject} must look like postgres://user:password@host:5432/name (its value is not shown)`,
  )
  return undefined
}

/** Returns the address of a pool's database. @throws HF_CONFIG_INVALID (effect none) */
export async function readPool(pool: PoolSettings): Promise<DatabaseAddress> {
  if (!isPool(pool))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`pool` is not a `pg.Pool`',
      fix: 'With another driver, omit it and set DATABASE_URL.',
    })
  const config: PoolConfig = pool.options
  const { connectionString, host = '', port = '', user = '', database = '', password } = config
  const address = new URLSearchParams({ host, port: String(port), user })
  const options = await readOptions(pool)
  const shared = Object.entries(config).filter(
    ([name, value]) => CLIENT_OPTIONS.has(name) && value !== undefined,
  )
  const driver = { ...Object.fromEntries(shared), ...(options && { options }) }
  return {
    url:
      withoutOptions(connectionString) ||
      `postgres:///${encodeURI(database)}?${address.toString()}`,
    // As in `pg`, a connection string replaces the other settings.
    async credentials() {
      if (connectionString || !password) return undefined
      if (typeof password === 'string') return { password }
      // `pg` passes the settings of the connection, from which a token for RDS can be made.
      const settings = Object(Reflect.construct(Object(pool).Client, [config])).connectionParameters
      return { password: await Reflect.apply(password, undefined, [settings]) }
    },
    driver,
    applicationConnections: config.max ?? 0,
  }
}

/** True if the pool runs a function for each new connection, which can change its settings. */
export function hasHooks(pool: Pool): boolean {
  const { onConnect }: PoolConfig = pool.options
  return onConnect !== undefined || pool.listenerCount('connect') > 0
}

/** These decide which tables a statement finds, who it acts as, and what a date means. */
const SESSION_SETTINGS = `select name, current_setting(name) as value from unnest(array['search_path', 'role', 'TimeZone']) as name`

/**
 * Returns the startup options of a pool's connections. Its hooks can change their settings, so one is asked for those.
 */
async function readOptions(pool: Pool): Promise<string | undefined> {
  const { connectionString = '', options }: PoolConfig = pool.options
  const given = new URLSearchParams(connectionString.split('?')[1]).get('options') ?? options
  if (!hasHooks(pool)) return given
  // Every connection of the pool itself may be in a transaction that waits for this call. The password is not
  // enumerable.
  const config = { ...pool.options, password: pool.options.password }
  const copy: Pool = Reflect.construct(pool.constructor, [config])
  copy.on('error', () => {})
  for (const listener of pool.listeners('connect'))
    copy.on('connect', (client) => Reflect.apply(listener, pool, [client]))
  const { rows } = await copy
    .query<{ name: string; value: string }>(SESSION_SETTINGS)
    .finally(() => void copy.end())
  const settings = rows
    .filter(({ name, value }) => name !== 'role' || value !== 'none')
    .map(({ name, value }) => `-c ${name}=${value.replaceAll(/[\\ ]/g, '\\$&')}`)
  return [given ?? process.env['PGOPTIONS'] ?? '', ...settings].join(' ').trim()
}

function withoutOptions(url: string | undefined): string | undefined {
  return url?.replace(/(?<=[?&])options=[^&]*&?/, '')
}
