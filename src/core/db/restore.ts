/**
 * Checks and repairs Holdfast's tables whenever they are on a new server (ADR 0081).
 *
 * A restart, a failover, a restore and a switch to a copy can all happen under a running service, and
 * behind a pooler without closing a connection. So `hf.restore` records which server was checked, and
 * the statements that depend on the server compare that record themselves (`tables/recovery.ts`).
 *
 * Little depends on the server. Event IDs are made of the time and random bits, so they are never
 * issued twice. What remains is transaction IDs, `hf.seq`, which logical replication does not copy,
 * and the fencing tokens. Leaders raise theirs in `extensions/leaders/token-epoch.ts`.
 *
 * Invariants:
 *   incomplete-restore-is-refused: A service does not start on a restored database that lacks the constraints of
 *     Holdfast's tables. `pg_restore` creates them last, and deduplication depends on them.
 *   new-rows-follow-restored-ones: After a restore, new outbox rows sort after all restored ones.
 *   failover-is-not-a-restore: A restart or a failover is not reported as a restore, revokes no lease and holds no
 *     work back (`hold-work.ts`).
 *   one-epoch-per-server: Each server has its own epoch, and no transaction ID is stored before the check has begun it.
 *     The identity is not enough: a physical clone that then follows by logical replication, as in a managed blue/green
 *     deployment, keeps the identity but counts its own transactions.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { isOwnedSql } from './bucket-fence.ts'
import type { Database, Transaction } from './database.ts'
import { INSERT_RESTORE_ROW, inspectUnrecorded, markIfTruncated } from './emptied-schema.ts'
import { holdWork } from './hold-work.ts'
import { BRANCH_SQL, IS_COPY_SQL } from './tables/copies.ts'
import { IS_SERVER_CHECKED } from './tables/recovery.ts'

/** Says whether a database is a restored copy. A physical restore looks like a failover. */
export type RestoreStatus =
  /** No restore was detected or announced. */
  | { readonly state: 'original' }
  /** The next start of the service repairs the database, and holds its unfinished work. */
  | { readonly state: 'restored' }
  /** `at` is the time of the most recent repair, in ISO 8601. */
  | { readonly state: 'repaired'; readonly at: string }
  /** The next start of the service reinitializes the schema (`emptied-schema.ts`). */
  | { readonly state: 'emptied' }
  /** The service refuses to start. */
  | { readonly state: 'incomplete'; readonly reason: string }

/** One of the application's sequences, which `repairRestore` advanced. */
export interface AdvancedSequence {
  readonly name: string
  readonly lastValue: string
}

/** Configures `repairRestore`. */
export interface RepairOptions {
  readonly skipIds?: number | undefined
  /** The `afterRestoreSql` of the features whose tables exist. */
  readonly statements?: readonly string[]
  /** Runs last, in the same transaction. */
  readonly finish?: (tx: Transaction) => Promise<void>
}

/** Holding work changes each unfinished item. */
const TIMEOUTS = { timeoutMs: 3_600_000, lockTimeoutMs: 60_000 }

/** Returns the status without writing anything, even to an empty database. */
export async function restoreStatus(database: Database): Promise<RestoreStatus> {
  return database.transaction({ ...TIMEOUTS, readOnly: true }, async (tx) => {
    const found = database.isServer === true ? await inspectUnrecorded(tx) : undefined
    if (found !== undefined) return found.state === 'emptied' ? { state: 'emptied' } : found
    const { rows } = await tx.query(`select where to_regclass('hf.restore') is not null`)
    return rows.length === 0 ? { state: 'original' } : readStatus(tx)
  })
}

/**
 * Checks a migrated database if its server is new, and repairs it if it is a copy.
 *
 * @throws HF_DB_RESTORE_INCOMPLETE (effect none)
 */
export async function recoverFromRestore(
  database: Database,
  timeoutMs: number = TIMEOUTS.timeoutMs,
): Promise<void> {
  const lockTimeoutMs = Math.min(timeoutMs, TIMEOUTS.lockTimeoutMs)
  await database.transaction({ timeoutMs, lockTimeoutMs }, async (tx) => {
    // A handler must be able to emit right after a truncation, before `RestoreCheck` has noticed it.
    if ((await tx.query(LOCK)).rows.length === 0 && (await markIfTruncated(tx)))
      await tx.query(INSERT_RESTORE_ROW)
    const status = await readStatus(tx)
    if (status.state === 'incomplete') throw incompleteRestoreError(status.reason)
    if (status.state === 'restored') return repair(tx).then(() => holdWork(tx))
    await tx.query(RECORD_BRANCH)
    // A clone has the identity of its origin, and only its sequence can show that it is a copy. The
    // rows of a bucket that is arriving were numbered by another shard.
    const isNewServer = (await tx.query(RECORD_SERVER)).rowCount > 0
    if (isNewServer && (await advanceSequence(tx, isOwnedSql()))) await repair(tx)
    return undefined
  })
}

/**
 * Repairs a database that an operator says was restored. With `skipIds`, it also moves each of the
 * application's sequences in the search path that far ahead, and returns them.
 *
 * @throws HF_DB_RESTORE_INCOMPLETE (effect none)
 */
export async function repairRestore(
  database: Database,
  { skipIds = 0, statements = [], finish }: RepairOptions,
): Promise<readonly AdvancedSequence[]> {
  return database.transaction(TIMEOUTS, async (tx) => {
    await tx.query(LOCK)
    const status = await readStatus(tx)
    if (status.state === 'incomplete') throw incompleteRestoreError(status.reason)
    await repair(tx)
    if (status.state === 'restored') await holdWork(tx)
    for (const text of statements) await tx.query(text)
    await finish?.(tx)
    return skipIds === 0 ? [] : (await tx.query<AdvancedSequence>(SKIP_IDS, [skipIds])).rows
  })
}

/** Creates the error for a database that is only partly restored. */
export function incompleteRestoreError(reason: string): HoldfastError {
  return new HoldfastError('HF_DB_RESTORE_INCOMPLETE', { detail: reason })
}

async function readStatus(tx: Transaction): Promise<RestoreStatus> {
  const [row] = (await tx.query<{ isRestored: boolean; at: string | null }>(SELECT_STATE)).rows
  if (row === undefined)
    return {
      state: 'incomplete',
      reason: 'hf.restore is empty, but other tables of Holdfast have rows',
    }
  if (!row.isRestored)
    return row.at === null ? { state: 'original' } : { state: 'repaired', at: row.at }
  const missing = (await tx.query<{ name: string }>(SELECT_MISSING)).rows.map(({ name }) => name)
  if (missing.length === 0) return { state: 'restored' }
  return { state: 'incomplete', reason: `${missing.slice(0, 3).join(' and ')} is missing` }
}

async function repair(tx: Transaction): Promise<void> {
  await advanceSequence(tx)
  await tx.query(RESET_RELAY_LEASES)
  await tx.query(RECORD_SERVER)
  await tx.query(RECORD_BRANCH)
  await tx.query(
    'update hf.restore set identity = hf.database_identity(), restored_at = clock_timestamp()',
  )
}

/** Returns true if `hf.seq` was behind those of its rows that match `condition`. */
async function advanceSequence(tx: Transaction, condition = 'true'): Promise<boolean> {
  const numbered = (await tx.query<{ name: string }>(SELECT_NUMBERED)).rows.map(
    ({ name }) => `hf.${name}`,
  )
  const highest = `greatest(${numbered.map((table) => `(select max(seq) from ${table} where ${condition})`).join(', ')})`
  const { rows } = await tx.query<{ canUpdate: boolean }>(`
    select has_sequence_privilege('hf.seq', 'update') as "canUpdate" from hf.seq
    where last_value - (not is_called)::int < ${highest}`)
  const [behind] = rows
  if (behind === undefined) return false
  if (!behind.canUpdate) {
    throw new HoldfastError('HF_DB_RESTORE_INCOMPLETE', {
      detail: "the outbox's sequence is behind its rows, and this role may not advance it",
      fix: 'Run `holdfast restored --yes` with the role that owns the tables.',
    })
  }
  // The lock waits for transactions that are drawing numbers, so the sequence cannot go back.
  await tx.query(`lock table ${numbered.join(', ')} in share row exclusive mode`)
  await tx.query(`select setval('hf.seq', greatest(last_value, ${highest})) from hf.seq`)
  return true
}

const IS_NEW_SERVER = `(server_started_at is null or not ${IS_SERVER_CHECKED})`

const IS_NEW_BRANCH = `branch is distinct from ${BRANCH_SQL}`

const RECORD_BRANCH = `update hf.restore set branch = ${BRANCH_SQL} where ${IS_NEW_BRANCH}`

/**
 * A SQL expression that is true if `recoverFromRestore` has work to do. A server that accepts no
 * writes needs no check yet. A copy from a template has the server and the table OIDs of its origin.
 */
export const IS_CHECK_DUE: string = `(current_setting('transaction_read_only') = 'off'
  and not exists (select from hf.restore where not (${IS_NEW_SERVER} or ${IS_NEW_BRANCH} or ${IS_COPY_SQL})))`

const RECORD_SERVER = `
  update hf.restore set epoch = epoch + 1, server_started_at = pg_postmaster_start_time(), table_oid = tableoid
  where ${IS_NEW_SERVER}`

const LOCK = 'select from hf.restore for update'

const SELECT_STATE = `
  select ${IS_COPY_SQL} as "isRestored", to_json(restored_at) #>> '{}' as at
  from hf.restore`

const OWN_TABLES = `pg_class c where relkind = 'r'
  and relnamespace = (select relnamespace from pg_class where oid = 'hf.restore'::regclass)`

// Every table of the core and of the features has a primary key.
const SELECT_MISSING = `
  (select 'the primary key of hf.' || relname as name from ${OWN_TABLES}
    and not exists (select from pg_index where indrelid = c.oid and indisprimary) order by relname)
  union all
  select 'the trigger on hf.subscription'
  where not exists (select from pg_trigger where tgrelid = to_regclass('hf.subscription'))`

// The tables whose column `seq` is drawn from `hf.seq`. The outbox is last, as in a handler.
const SELECT_NUMBERED = `
  select quote_ident(relname) as name from ${OWN_TABLES}
    and exists (select from pg_attribute where attrelid = c.oid and attname = 'seq' and atthasdef)
  order by relname = 'outbox', relname`

// A relay notices a failover by the timeline in its token, and the new cluster's may be lower. No
// other system sees these tokens.
const RESET_RELAY_LEASES = `
  update hf.lease set token = (token & 4294967295) + 1, expires_at = '-infinity'
  where name like 'relay:%'`

// `last_value` is null for a sequence that is unused since it was created or restarted.
const SKIP_IDS = `
  with own as materialized (
    select format('%I.%I', schemaname, sequencename) as name,
      coalesce(last_value, nextval(format('%I.%I', schemaname, sequencename)::regclass))
        + $1::bigint * increment_by as value
    from pg_sequences where schemaname = any(current_schemas(false)) and not cycle
    order by name)
  select name, setval(name::regclass, value)::text as "lastValue" from own`
