/**
 * Reads the settings of the application's `pg.Pool`, with which Holdfast opens connections of its own.
 */
import type { Pool, PoolConfig } from 'pg'
import { HoldfastError } from '../base/errors/error.ts'
import { APPLICATION_POOL, type InternalServeOptions } from '../../serve/internal-options.ts'
import type { ServeOptions } from '../../serve/serve.ts'

/** The part of a `pg.Pool` that Holdfast reads. */
export interface PoolSettings {
  readonly options: object
}

/** True for a `pg.Pool` of any copy of that package. */
export function isPool(value: unknown): value is Pool {
  return 'totalCount' in Object(value) && typeof Object(value).options === 'object'
}

/** Returns the options of `serve` that lead to the database of a pool. @throws HF_CONFIG_INVALID (effect none) */
export async function readPool(pool: PoolSettings): Promise<ServeOptions & InternalServeOptions> {
  if (!isPool(pool))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`pool` is not a `pg.Pool`',
      fix: 'With another driver, omit it and set DATABASE_URL.',
    })
  const config: PoolConfig = pool.options
  const { connectionString, host = '', port = '', user = '', database = '', password } = config
  const address = new URLSearchParams({ host, port: String(port), user })
  const { ssl, stream, max } = config
  const options = await readOptions(pool)
  const driver = {
    ...(ssl !== undefined && { ssl }),
    ...(options && { options }),
    ...(stream && { stream }),
  }
  return {
    environment: {
      DATABASE_URL_WORKER: undefined,
      DATABASE_URL:
        withoutOptions(connectionString) ||
        `postgres:///${encodeURI(database)}?${address.toString()}`,
    },
    // As in `pg`, a connection string replaces the other settings.
    databaseCredentials: async () =>
      connectionString || !password
        ? undefined
        : { password: typeof password === 'string' ? password : await password() },
    [APPLICATION_POOL]: { driver, max },
  }
}

/** These decide which tables a statement finds, who it acts as, and what a date means. */
const SESSION_SETTINGS = `select name, current_setting(name) as value from unnest(array['search_path', 'role', 'TimeZone']) as name`

/** Returns the startup options of a pool's connections. Its hooks can change their settings, so one is asked for those. */
async function readOptions(pool: Pool): Promise<string | undefined> {
  const { connectionString = '', options, onConnect }: PoolConfig = pool.options
  const given = new URLSearchParams(connectionString.split('?')[1]).get('options') ?? options
  if (onConnect === undefined && pool.listenerCount('connect') === 0) return given
  // Every connection of the pool itself may be in a transaction that waits for this call. The password is not enumerable.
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
