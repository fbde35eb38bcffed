/**
 * Compares the connections that all instances can open with the limits of the server, the database
 * and the role.
 */
import { CONNECTION_LIMITS_SQL } from '../../core/db/postgres/pool-size.ts'
import type { Database } from '../../core/db/database.ts'
import { fail, pass, type Verdict } from './check.ts'
import { readRow } from './read-rows.ts'

/** Where a service connects to, and the limits there. A limit of -1 means none. */
export interface ConnectionLimits {
  readonly server: string
  readonly database: string
  readonly role: string
  readonly serverMax: number
  readonly databaseMax: number
  readonly roleMax: number
}

/** The connections that all instances of a service can open. */
export interface Demand extends ConnectionLimits {
  readonly connections: number
  /** Present behind a pooler. In transaction mode, clients share its connections to the server. */
  readonly pooler?: { readonly clientsMax: number; readonly isSharing: boolean }
}

/**
 * The names of Holdfast's connections. They inherit the name of a URL, which this session then has too, or of the
 * application's pool, which only their statements reveal.
 */
const OWN_NAMES = `
  select 'holdfast'
  union
  select application_name
  from pg_stat_activity
  where application_name <> ''
    and (pid = pg_backend_pid() or query ~ '\\mhf(_\\w+)?"?[.]')`

const LIMITS = `
  select extract(epoch from pg_postmaster_start_time())::text as server,
    current_database()::text as database, session_user::text as role, "databaseMax", "roleMax",
    "serverMax" - (select count(*)::int from pg_stat_activity
      where datid is not null and usesysid is not null and application_name not in (${OWN_NAMES})) as "serverMax"
  from (${CONNECTION_LIMITS_SQL}) as limits`

/** Reads the limits. The connections of other applications are subtracted from the server's. */
export function readLimits(database: Database): Promise<ConnectionLimits> {
  return readRow(database, LIMITS)
}

/** `all` has the demands of every service, including this one. */
export function checkBudget(own: Demand, all: readonly Demand[]): Verdict {
  const onServer = all.filter(({ server }) => server === own.server)
  const neighbors = onServer.filter(({ pooler }) => pooler?.isSharing !== true)
  const total = (demands: readonly Demand[]): number =>
    demands.reduce((sum, { connections }) => sum + connections, 0)
  const sameAs = (key: 'database' | 'role') => neighbors.filter((each) => each[key] === own[key])
  const serverScopes = [
    { name: 'the server', needed: total(neighbors), max: Math.max(own.serverMax, 0) },
    { name: 'the database', needed: total(sameAs('database')), max: own.databaseMax },
    { name: 'the role', needed: total(sameAs('role')), max: own.roleMax },
  ].filter(({ max }) => max >= 0)
  const pooled = total(onServer.filter(({ pooler }) => pooler !== undefined))
  const scopes = [
    ...(own.pooler ? [{ name: 'the pooler', needed: pooled, max: own.pooler.clientsMax }] : []),
    ...(own.pooler?.isSharing === true ? [] : serverScopes),
  ]
  const describe = ({ name, needed, max }: (typeof scopes)[number]): string =>
    `up to ${needed} connections are needed, and ${name} allows ${max}`
  const exceeded = scopes.filter(({ needed, max }) => needed > max)
  if (exceeded.length === 0) return pass(scopes.map(describe).join('; '))
  return fail(
    exceeded.map(describe).join('; '),
    own.pooler === undefined
      ? 'Lower HOLDFAST_DB_POOL_SIZE, raise max_connections or the CONNECTION LIMIT, or use a pooler.'
      : 'Lower HOLDFAST_DB_POOL_SIZE, or raise max_client_conn, max_connections or the CONNECTION LIMIT.',
  )
}
