/**
 * Checks the connection that the target's server opens to the source in a logical move.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { MoveAborted } from './errors.ts'
import type { MoverShard } from './move.ts'
import { createSubscription } from './replication-objects.ts'
import type { ShardTables } from './row-problems.ts'
import { SHORT } from './statement-options.ts'

const TIMEOUTS = ['statement_timeout', 'transaction_timeout']

interface Setting {
  readonly name: string
  readonly value: string
}

// The mover's connection has its own timeout, which hides these. The most specific comes first.
const SELECT_ROLE_SETTINGS = `
  select split_part(entry, '=', 1) as name, split_part(entry, '=', 2) as value
  from pg_db_role_setting, unnest(setconfig) as entry
  where setdatabase in (0, (select oid from pg_database where datname = current_database()))
    and setrole in (0, (select oid from pg_roles where rolname = $1))
  order by setrole = 0, setdatabase = 0`

// A user name that is no role, as with some hosting providers, is not checked.
const SELECT_ACCESS = `
  select name, rolname::text as role,
    has_schema_privilege(role.oid, relnamespace, 'usage') and has_table_privilege(role.oid, c.oid, 'select') as "canSelect",
    relrowsecurity and not (rolsuper or rolbypassrls)
      and (relforcerowsecurity or not pg_has_role(role.oid, relowner, 'usage')) as "hidesRows"
  from unnest($1::text[]) as name join pg_class as c on c.oid = name::regclass
    join pg_roles as role on rolname = coalesce(nullif($2, ''), session_user)
  order by name`

interface Access {
  readonly name: string
  readonly role: string
  readonly canSelect: boolean
  readonly hidesRows: boolean
}

/** Returns why replication would fail to connect, or to copy a table. */
export async function findConnectionProblems(
  source: ShardTables,
  target: MoverShard,
): Promise<readonly string[]> {
  return [
    ...(await findTimeouts(source)),
    ...(await findUnreadable(source)),
    ...(await trySubscribing(source, target)),
  ]
}

async function findUnreadable({
  name,
  database,
  replicationUrl,
  tables,
}: ShardTables): Promise<string[]> {
  const { rows } = await database.transaction({ ...SHORT, readOnly: true }, (tx) =>
    tx.query<Access>(SELECT_ACCESS, [
      [...tables.map((table) => table.name), `${tx.schema}.move_marker`],
      userOf(replicationUrl ?? ''),
    ]),
  )
  const describe = (need: string, lacking: readonly Access[]): string[] =>
    lacking[0] === undefined
      ? []
      : [
          `the role "${lacking[0].role}" of the replication URL of shard '${name}' needs ${need} ${lacking.map((table) => table.name).join(', ')}`,
        ]
  return [
    ...describe(
      'SELECT on',
      rows.filter(({ canSelect }) => !canSelect),
    ),
    ...describe(
      'BYPASSRLS to read all rows of',
      rows.filter(({ hidesRows }) => hidesRows),
    ),
  ]
}

async function findTimeouts({ name, database, replicationUrl }: MoverShard): Promise<string[]> {
  const { role, settings } = await database.transaction({ ...SHORT, readOnly: true }, (tx) =>
    readSettings(tx, userOf(replicationUrl ?? '')),
  )
  return TIMEOUTS.flatMap((timeout) => {
    const value = settings.find((each) => each.name === timeout)?.value ?? '0'
    if (Number.parseFloat(value) === 0) return []
    return `shard '${name}' has a ${timeout} of ${value}, which would cancel the copy of a table. Exempt the role of its replication URL with ALTER ROLE "${role}" SET ${timeout} = 0, or use the method 'held'`
  })
}

/** Returns the settings with which a role's sessions start. The first of each name applies. */
async function readSettings(
  tx: Transaction,
  user: string,
): Promise<{ readonly role: string; readonly settings: readonly Setting[] }> {
  const { rows } = await tx.query<{ role: string; canReadFiles: boolean }>(
    `select coalesce(nullif($1, ''), session_user) as role,
       has_function_privilege('pg_show_all_file_settings()', 'execute') as "canReadFiles"`,
    [user],
  )
  const { role = user, canReadFiles = false } = rows[0] ?? {}
  const ofRole = await tx.query<Setting>(SELECT_ROLE_SETTINGS, [role])
  if (!canReadFiles) return { role, settings: ofRole.rows }
  const ofServer = await tx.query<Setting>(
    'select name, setting as value from pg_show_all_file_settings() where applied',
  )
  return { role, settings: [...ofRole.rows, ...ofServer.rows] }
}

function userOf(url: string): string {
  const parsed = URL.parse(url)
  return parsed?.searchParams.get('user') ?? decodeURIComponent(parsed?.username ?? '')
}

/** Creating a subscription connects to the source, even though it is rolled back. */
async function trySubscribing(source: MoverShard, target: MoverShard): Promise<string[]> {
  const names = { subscription: 'holdfast_move_check', source: source.name, target: target.name }
  try {
    await target.database.transaction(SHORT, (tx) =>
      tx.savepoint(async () => {
        await createSubscription(tx, names, source.replicationUrl)
        return { keep: false, value: undefined }
      }),
    )
    return []
  } catch (error) {
    if (error instanceof MoveAborted) return [error.message]
    throw error
  }
}
