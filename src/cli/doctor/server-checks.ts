/**
 * The checks of `holdfast doctor` that each read one property of a PostgreSQL database.
 */
import type { Database } from '../../core/db/database.ts'
import type { FeatureTables } from '../../core/db/migrations/migration.ts'
import { findUnusableTables, inspectPrivileges } from '../../core/db/migrations/privileges.ts'
import { restoreStatus } from '../../core/db/restore.ts'
import { RELEASE_OR_DISCARD } from '../../core/db/tables/copies.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { serviceMigrationStatus } from '../../services/host/migrations.ts'
import type { Service } from '../../services/model/service.ts'
import type { Clock } from '../../core/base/world/world.ts'
import { formatDuration } from '../format.ts'
import { fail, fromError, pass, REQUEST_MS_MAX, unknown, type Verdict } from './check.ts'
import { readRow, readRows } from './read-rows.ts'

const TESTED_VERSIONS = { min: 14, max: 18 }

/** Tokens, certificates and the times in logs are compared with the clocks of other machines. */
const SKEW_MS_MAX = 1_000
const CLOCK_SAMPLES = 5

/** Checks the server's major version. */
export async function checkVersion(database: Database): Promise<Verdict> {
  const text = `select current_setting('server_version_num')::int / 10000 as major`
  return judgeVersion((await readRow<{ major: number }>(database, text)).major)
}

/** Judges a major version of PostgreSQL. */
export function judgeVersion(major: number): Verdict {
  const { min, max } = TESTED_VERSIONS
  if (major < min) return fail(`PostgreSQL ${major} is too old`, `Upgrade to ${min} or later.`)
  if (major <= max) return pass(`PostgreSQL ${major}`)
  return unknown(`PostgreSQL ${major} has not been tested`, `Upgrade Holdfast, or use ${max}.`)
}

/** Checks that the server accepts writes. */
export async function checkPrimary(database: Database): Promise<Verdict> {
  const { isStandby, isReadOnly } = await readRow<{ isStandby: boolean; isReadOnly: boolean }>(
    database,
    `select pg_is_in_recovery() as "isStandby",
      current_setting('default_transaction_read_only')::boolean as "isReadOnly"`,
  )
  if (isStandby) return fail('the server is a standby', 'Use the address of the primary.')
  if (!isReadOnly) return pass('the server is a primary')
  return fail('default_transaction_read_only is on', 'Turn it off. A full disk can be the cause.')
}

/** Checks the role's privileges on Holdfast's tables and on the service's. */
export async function checkPrivileges(database: Database): Promise<Verdict> {
  const { role, schema, missing, excess } = await inspectPrivileges(database)
  const tables = await findUnusableTables(database)
  const grants = [...missing, ...tables.map(({ grant }) => grant)]
  const places = [
    ...(missing.length === 0 ? [] : [`in the schema ${schema}`]),
    ...(tables.length === 0 ? [] : [`on ${tables.map(({ name }) => name).join(', ')}`]),
  ]
  if (grants.length > 0)
    return fail(`${role} lacks privileges ${places.join(' and ')}`, `Run: ${grants.join('; ')};`)
  const unneeded = excess.length === 0 ? '' : `, and does not need ${excess.join(', ')}`
  return pass(`${role} can use Holdfast's tables and the application's${unneeded}`)
}

/** Checks that the applied migrations are the declared ones. */
export async function checkMigrations(
  database: Database,
  service: Service,
  features: readonly FeatureTables[],
): Promise<Verdict> {
  try {
    const { applied, pending } = await serviceMigrationStatus(service, database, features)
    if (pending.length === 0) return pass(`${applied.length} applied, none pending`)
    const files = pending.map(({ scope, fileName }) => `${scope}/${fileName}`)
    return fail(`${files.length} pending: ${files.join(', ')}`, 'Run `holdfast migrate`.')
  } catch (error) {
    const isInvalid = isHoldfastError(error) && error.code.startsWith('HF_MIGRATION_')
    return fromError(error, isInvalid ? 'fail' : 'unknown')
  }
}

/** A table that has not been migrated yet lacks the column. */
const IS_HOLDING = `select from hf.restore where to_jsonb(restore) ->> 'held_at' is not null`

/** Checks that the database is not a partly restored copy. */
export async function checkRestore(database: Database): Promise<Verdict> {
  const status = await restoreStatus(database)
  if (status.state === 'incomplete')
    return fail(`the restore is incomplete: ${status.reason}`, 'Finish or repeat the restore.')
  if (status.state === 'emptied')
    return pass('the tables are empty; the next start initializes them')
  if (status.state === 'repaired' && (await database.query(IS_HOLDING)).rows.length > 0)
    return unknown('the database is a copy, and its unfinished work is held', RELEASE_OR_DISCARD)
  if (status.state === 'repaired') return pass(`restored, and repaired at ${status.at}`)
  return pass(
    status.state === 'restored'
      ? 'restored; the next start repairs it, and holds its unfinished work'
      : 'no restore was detected',
  )
}

/** The server read its clock between the request and the response, which bounds the difference. */
export async function checkClock(database: Database, clock: Clock): Promise<Verdict> {
  let [lowMs, highMs] = [-Infinity, Infinity]
  await database.transaction({ timeoutMs: REQUEST_MS_MAX, readOnly: true }, async (tx) => {
    for (let count = 0; count < CLOCK_SAMPLES; count += 1) {
      const sentMs = clock.wallMs()
      const { rows } = await tx.query<{ ms: number }>(
        'select (extract(epoch from clock_timestamp()) * 1000)::float8 as ms',
      )
      const serverMs = rows[0]?.ms ?? Number.NaN
      lowMs = Math.max(lowMs, serverMs - clock.wallMs())
      highMs = Math.min(highMs, serverMs - sentMs)
    }
  })
  const skewMs = (lowMs + highMs) / 2
  const detail = `the server's clock is ${Math.round(Math.abs(skewMs))} ms ${skewMs < 0 ? 'behind' : 'ahead of'} this machine's`
  if (lowMs > SKEW_MS_MAX || highMs < -SKEW_MS_MAX)
    return fail(detail, 'Synchronize both clocks with NTP.')
  if (lowMs >= -SKEW_MS_MAX && highMs <= SKEW_MS_MAX) return pass(detail)
  return unknown('the round trips were too slow to compare the clocks', 'Run the command again.')
}

interface OpenTransaction {
  readonly name: string
  /** `null` if the role may not see it. */
  readonly ageMs: number | null
}

// The text of a statement is not selected, because it may contain a secret.
const OPEN_TRANSACTIONS = `
  select name, (extract(epoch from clock_timestamp() - since) * 1000)::float8 as "ageMs" from (
    select 'process ' || pid as name, xact_start as since from pg_stat_activity
    where datname = current_database() and pid <> pg_backend_pid() and usesysid is not null
      and (backend_xmin is not null or backend_xid is not null)
      and coalesce(backend_type, 'client backend') = 'client backend'
    union all
    select 'prepared transaction ' || transaction, prepared from pg_prepared_xacts
    where database = current_database()) as open
  order by since nulls last limit 1000`

/** Checks for transactions that keep vacuum from removing delivered events. */
export async function checkTransactions(database: Database, ageMsMax: number): Promise<Verdict> {
  const open = await readRows<OpenTransaction>(database, OPEN_TRANSACTIONS)
  const { name, ageMs = null } = open[0] ?? {}
  if (ageMs !== null && ageMs > ageMsMax) {
    return fail(
      `${name} has been open for ${formatDuration(ageMs)}, which blocks vacuum`,
      'End it with pg_terminate_backend or ROLLBACK PREPARED, and set idle_in_transaction_session_timeout.',
    )
  }
  if (open.every((each) => each.ageMs !== null))
    return pass(`none is older than ${formatDuration(ageMsMax)}`)
  return unknown(
    'other roles have open transactions whose age this role cannot see',
    'Run the command with a role that is a member of pg_read_all_stats.',
  )
}
