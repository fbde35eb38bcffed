/**
 * Checks the connection that the target's server opens to the source in a logical move.
 */
import type { Transaction } from '../../../db/index.ts'
import { MoveAborted } from './errors.ts'
import type { MoverShard } from './move.ts'
import { createSubscription } from './replication-objects.ts'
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

/** Returns why replication would fail to connect, or be canceled while it copies a table. */
export async function findConnectionProblems(
  source: MoverShard,
  target: MoverShard,
): Promise<readonly string[]> {
  return [...(await findTimeouts(source)), ...(await trySubscribing(source, target))]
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
