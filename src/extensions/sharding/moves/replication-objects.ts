/**
 * Creates and drops the publication, the replication slots and the subscription of a move.
 *
 * Invariants:
 *   replication-objects-are-fenced: Each is named after the move and created behind its fence, so the teardown finds it
 *     and no old mover can create it again.
 *   publications-need-replica-identity: A publication commits only if the replica identity of each table contains the
 *     column of its row filter. Otherwise PostgreSQL would reject the application's updates and deletes.
 *   shards-tear-down-independently: The teardown of each shard succeeds without the other, so an unreachable target
 *     cannot make the source retain WAL.
 */
import type { Transaction } from '../../../core/db/database.ts'
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { inBuckets, readServer, readTables } from './catalog.ts'
import { driverMessageOf, MoveAborted } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import { withPause } from './pause.ts'
import { literal } from './statement-options.ts'
import { findReplicationProblems } from './table-problems.ts'

/** Creating a slot waits for every transaction on the server that is writing. */
const CREATE_SLOT = { timeoutMs: 60_000, lockTimeoutMs: 60_000 }

const DROP_SLOT_ATTEMPTS_MAX = 200

/** The condition for the move's row in `pg_subscription`, whose name is `$1`. */
export const IS_OWN_SUBSCRIPTION = `subname = $1
  and subdbid = (select oid from pg_database where datname = current_database())`

/** Returns the name of the move's publication, slot and subscription. */
export function objectName({ move }: MoveRun): string {
  return `holdfast_move_${move.id}`
}

/** Creates what does not exist yet. The target then starts to copy. */
export async function startReplication(run: MoveRun): Promise<void> {
  const { source, target } = run
  const name = objectName(run)
  await logWholeRows(run)
  await source.changeIn('prepared', (tx) => publish(run, tx))
  await source.changeIn(
    'prepared',
    (tx) =>
      tx.query(
        `select pg_create_logical_replication_slot($1, 'pgoutput')::text
         where not exists (select from pg_replication_slots where slot_name = $1)`,
        [name],
      ),
    CREATE_SLOT,
  )
  const syncSlots = await target.changeIn('prepared', (tx) => subscribe(run, tx))
  await source.changeIn('prepared', (tx) =>
    tx.query('update hf.move_part set sync_slots = $2 where move_id = $1', [
      run.move.id,
      syncSlots,
    ]),
  )
  await target.changeIn('prepared', (tx) => tx.script(`alter subscription ${name} enable`))
}

/** `bucket` is in no primary key of Holdfast's tables. Only a shard's first move changes them. */
async function logWholeRows(run: MoveRun): Promise<void> {
  const tables = await run.source.changeIn('prepared', (tx) => readTables(tx, run.tables))
  for (const { name, declared, identityHasKey } of tables) {
    if (!declared.isFramework || identityHasKey) continue
    // The first lock waits for autovacuum to yield, and blocks no request meanwhile.
    await withPause(run, ({ lockTimeoutMs }) =>
      run.source.changeIn('prepared', (tx) =>
        tx.script(`lock table ${name} in share update exclusive mode;
          set local lock_timeout = ${Math.ceil(lockTimeoutMs)}; alter table ${name} replica identity full`),
      ),
    )
  }
}

async function publish(run: MoveRun, tx: Transaction): Promise<void> {
  const name = objectName(run)
  const existing = await tx.query('select 1 from pg_publication where pubname = $1', [name])
  if (existing.rows.length > 0) return
  const filtered = (await readTables(tx, run.tables)).map(
    (table) => `${table.name} where (${inBuckets(table, run.move.buckets)})`,
  )
  const marker = `${tx.schema}.move_marker where (move_id = ${literal(run.move.id)})`
  // TRUNCATE ignores row filters, and would empty the target's tables.
  await tx.script(`create publication ${name} for table ${[...filtered, marker].join(', ')}
    with (publish = 'insert, update, delete', publish_via_partition_root = true)`)
  // The tables are locked now, so this is what the commit will publish (publications-need-replica-identity).
  const problems = (await readTables(tx, run.tables))
    .filter(({ declared, identityHasKey }) => !declared.isFramework || !identityHasKey)
    .flatMap(findReplicationProblems)
  if (problems.length > 0) throw new MoveAborted(problems.join('; '))
}

/** Returns the pattern for the names of the slots that the subscription creates on the source. */
async function subscribe(run: MoveRun, tx: Transaction): Promise<string> {
  const name = objectName(run)
  const find = async (): Promise<string | undefined> => {
    const { rows } = await tx.query<{ pattern: string }>(
      `select format('^pg_%s_sync_[0-9]+_%s$', oid, (select system_identifier from pg_control_system())) as pattern
       from pg_subscription where ${IS_OWN_SUBSCRIPTION}`,
      [name],
    )
    return rows[0]?.pattern
  }
  const existing = await find()
  if (existing !== undefined) return existing
  const names = { subscription: name, source: run.source.name, target: run.target.name }
  await createSubscription(tx, names, run.replicationUrl)
  return (await find()) ?? '^$'
}

/** Creates a disabled subscription to the publication of the same name. @throws MoveAborted */
export async function createSubscription(
  tx: Transaction,
  { subscription, source, target }: Readonly<Record<'subscription' | 'source' | 'target', string>>,
  url: string | undefined,
): Promise<void> {
  if (url === undefined) throw new MoveAborted(`shard '${source}' has no replication URL`)
  // Since PostgreSQL 16, the default is to write as each table's owner, whom policies may restrict.
  const asOwner = ((await readServer(tx))?.version ?? 0) >= 16 ? ', run_as_owner = true' : ''
  try {
    await tx.script(`create subscription ${subscription} connection ${literal(toLibpqUrl(url))}
      publication ${subscription} with (create_slot = false, enabled = false, disable_on_error = true${asOwner})`)
  } catch (error) {
    // A syntax error quotes the URL or a part of it, which can be the password.
    const isSyntaxError = isHoldfastError(error) && Object(error.data).sqlState === '42601'
    const reason = isSyntaxError ? 'the replication URL is invalid' : driverMessageOf(error)
    throw new MoveAborted(
      `shard '${target}' cannot subscribe to shard '${source}' (${reason}). Its server must be able to connect to the replication URL, with a password and not through a pooler, and needs a free replication origin. DATABASE_REPLICATION_URL_<SERVICE>__<SHARD> sets that URL`,
    )
  }
}

const LIBPQ_PARAMETERS = /^(?:host|port|user|password|dbname|sslmode|sslrootcert|sslcert|sslkey)=/

/** libpq rejects the parameters that only other clients know. */
function toLibpqUrl(url: string): string {
  const [base = '', query = ''] = url.split(/\?(.*)/s)
  const kept = query.split('&').filter((parameter) => LIBPQ_PARAMETERS.test(parameter))
  return kept.length === 0 ? base : `${base}?${kept.join('&')}`
}

/**
 * Drops everything that exists (shards-tear-down-independently). The parts must have left the phase `prepared`, if they
 * can.
 */
export async function stopReplication(run: MoveRun): Promise<void> {
  try {
    await run.target.change((tx) => unsubscribe(run, tx))
  } finally {
    await dropSlots(run)
    await run.source.change(async (tx) => {
      await tx.script(`drop publication if exists ${objectName(run)}`)
      await deleteMarker(run, tx)
    })
  }
}

async function unsubscribe(run: MoveRun, tx: Transaction): Promise<void> {
  const name = objectName(run)
  const found = await tx.query(`select 1 from pg_subscription where ${IS_OWN_SUBSCRIPTION}`, [name])
  // Without a slot, the subscription can be dropped in a transaction and while the source is down.
  if (found.rows.length > 0) {
    await tx.script(`alter subscription ${name} disable;
      alter subscription ${name} set (slot_name = none); drop subscription ${name}`)
  }
  await deleteMarker(run, tx)
}

async function deleteMarker({ move }: MoveRun, tx: Transaction): Promise<void> {
  await tx.query('delete from hf.move_marker where move_id = $1', [move.id])
}

/** A slot cannot be dropped until the process that uses it has exited. */
async function dropSlots(run: MoveRun): Promise<void> {
  for (let attempt = 0; attempt < DROP_SLOT_ATTEMPTS_MAX; attempt += 1) {
    const { rows } = await run.source.change((tx, { syncSlots }) =>
      tx.query(
        `select case when active then pg_terminate_backend(active_pid)::text
           else pg_drop_replication_slot(slot_name)::text end
         from pg_replication_slots where slot_name = $1 or slot_name ~ $2`,
        [objectName(run), syncSlots ?? '^$'],
      ),
    )
    if (rows.length === 0) return
    await sleep(run.world.timers, attempt)
  }
  throw new Error(`the replication slot ${objectName(run)} is still in use`)
}
