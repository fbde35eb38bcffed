/**
 * Chooses the default size of pools from the connections that the server allows.
 *
 * A process takes at most half of them, so that its replacement can start during a deploy.
 */
import { afterUnref } from '../../base/world/node.ts'
import { POOL_SIZE_DEFAULT } from '../connection-share.ts'
import { type ConnectionOptions, Connector } from './connector.ts'
import { parseUrl } from './url.ts'

/** Selects the connections that the server, the database and the role allow. A limit of -1 means none. */
export const CONNECTION_LIMITS_SQL = `
  select current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      - coalesce(current_setting('reserved_connections', true)::int, 0) as "serverMax",
    case when rolsuper then -1 else datconnlimit end as "databaseMax",
    case when rolsuper then -1 else rolconnlimit end as "roleMax"
  from pg_roles, pg_database where rolname = session_user and datname = current_database()`

/** With fewer, background work could take the connection that requests need. */
const POOL_SIZE_MIN = 2

const LOOKUP_MS_MAX = 3_000

/**
 * Returns the size of each of `pools` pools that share a URL. The process has `taken` connections besides them. It never
 * rejects: a server that is down gets the largest size, and the pool then waits at its limit
 * (full-server-makes-callers-wait).
 */
export async function fitPoolSize(
  options: ConnectionOptions,
  pools: number,
  taken: number,
): Promise<number> {
  const limit = await readLimit(options).catch(() => Infinity)
  const size = Math.floor((Math.floor(limit / 2) - taken) / pools)
  return capPoolSize(options.url, Math.min(Math.max(size, POOL_SIZE_MIN), POOL_SIZE_DEFAULT))
}

/** Lowers a default size to the `connection_limit` with which a URL limits the pool of Prisma. */
export function capPoolSize(url: string, size: number): number {
  const limit = Number(parseUrl(url)['connection_limit'])
  return Number.isInteger(limit) && limit > 0
    ? Math.min(size, Math.max(limit, POOL_SIZE_MIN))
    : size
}

async function readLimit(options: ConnectionOptions): Promise<number> {
  const connection = await new Connector(options).open(LOOKUP_MS_MAX)
  const cancel = afterUnref(LOOKUP_MS_MAX, () => connection.destroy())
  try {
    const { rows } = await connection.query<Record<string, number>>(CONNECTION_LIMITS_SQL)
    return Math.min(...Object.values(rows[0] ?? {}).filter((each) => each >= 0))
  } finally {
    await connection.end().finally(cancel)
  }
}
