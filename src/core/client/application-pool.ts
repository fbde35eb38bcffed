/**
 * Finds the application's database, from its `pg.Pool` or from `DATABASE_URL`. Holdfast opens connections of its own
 * with those settings.
 */
import type { Pool, PoolConfig } from 'pg'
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

/** How Holdfast's own connections reach the application's database. */
export interface DatabaseAddress {
  readonly url: string
  readonly credentials: CredentialsProvider
  /** The settings of `pg` that a URL cannot express. */
  readonly driver: Pick<PoolConfig, 'ssl' | 'options' | 'stream'>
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
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: problems[0] ?? `${owner} has no database`,
    fix: "Pass the application's `pg.Pool` as `pool`, or set DATABASE_URL.",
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
  if (/^(?:(?:postgres|pg|tcp)[\w+]*:\/\/|socket:|\/)/i.test(text)) return text
  problems.push(
    `${name} must look like postgres://user:password@host:5432/name (its value is not shown)`,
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
  const { ssl, stream, max = 0 } = config
  const options = await readOptions(pool)
  const driver = {
    ...(ssl !== undefined && { ssl }),
    ...(options && { options }),
    ...(stream && { stream }),
  }
  return {
    url:
      withoutOptions(connectionString) ||
      `postgres:///${encodeURI(database)}?${address.toString()}`,
    // As in `pg`, a connection string replaces the other settings.
    credentials: async () =>
      connectionString || !password
        ? undefined
        : { password: typeof password === 'string' ? password : await password() },
    driver,
    applicationConnections: max,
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
