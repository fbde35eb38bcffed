/**
 * Adds the objects to Holdfast's schema that make a commit on Citus atomic, and that finish it.
 *
 * Citus does not count the coordinator's ordinary tables as a participant. If a transaction has written
 * to one worker, that worker commits first and without PREPARE. A write to a Citus-managed table on the
 * coordinator makes Citus use two-phase commit, even if it changes no row. `hf.two_phase` is such a
 * table, and is always empty.
 *
 * The objects are not migrations, because they depend on the server and on the tables of other
 * features. Only missing ones are created, so a release that changes a function must rename it.
 *
 * Invariants:
 *   triggers-force-two-phase-commit: Each of Holdfast's tables has a trigger that calls `hf.use_two_phase`. It covers
 *     writers that know nothing about Citus, such as the application's own transactions.
 *   coordinator-flushes-first: The coordinator flushes its commit before it tells the workers, and its warnings reach
 *     the client.
 *   deleted-rows-prove-the-commit: Citus deletes a row of `pg_dist_transaction` only after that worker has committed. A
 *     commit is therefore finished if its rows are gone.
 *   objects-work-without-citus: The objects also work without the extension, so that it can be added while the service
 *     runs.
 */
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { qualify } from '../../core/db/framework-schema.ts'
import type { Transaction } from '../../core/db/database.ts'
import type { WithLock } from '../../core/db/migrations/migration-steps.ts'
import { HAS_CITUS, hasCitus, UNFINISHED_SQLSTATE } from '../../core/db/distribution.ts'

/** It is `on` in a transaction that need not call `hf.use_two_phase`, or not again. */
export const TWO_PHASE_SETTING = 'holdfast.two_phase'

const DISTRIBUTES = /\b(?:create_(?:distributed|reference)_table|citus_schema_distribute)/i

const AS_OWNER = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'

/** Creates the table and the functions, but not the triggers. */
export const CREATE_OBJECTS: string = `
  create table hf.two_phase (id int primary key);

  create function hf.use_two_phase() returns void ${AS_OWNER} as $$ begin
    delete from hf.two_phase;
    perform set_config('${TWO_PHASE_SETTING}', 'on', true),
      case when current_setting('synchronous_commit') = 'off' then set_config('synchronous_commit', 'local', true) end,
      case when current_setting('client_min_messages') = 'error' then set_config('client_min_messages', 'warning', true) end;
  end $$;

  create function hf.two_phase_trigger() returns trigger ${AS_OWNER} as $$ begin
    perform hf.use_two_phase();
    return null;
  end $$;

  -- One caller recovers at a time, and its recovery also serves the others.
  create function hf.finish_commits() returns void ${AS_OWNER} as $$
  declare pending text[]; has_recovered boolean := false;
  begin
    if not ${HAS_CITUS} then return; end if;
    pending := array(select gid from pg_dist_transaction where groupid in (select groupid from pg_dist_node));
    for attempt in 0..15 loop
      if cardinality(pending) = 0 then return; end if;
      if attempt > 0 then perform pg_sleep(least(0.001 * 2 ^ (attempt - 1), 0.1)); end if;
      has_recovered := pg_try_advisory_xact_lock(1752132708, 1);
      if has_recovered then perform recover_prepared_transactions(); end if;
      pending := array(select gid from pg_dist_transaction intersect select unnest(pending));
    end loop;
    if cardinality(pending) = 0 then return; end if;
    -- A recovery that hangs on one worker also leaves the rows of the others.
    if not has_recovered then
      raise sqlstate '${UNFINISHED_SQLSTATE}' using message = 'the recovery of Citus is waiting for one of its workers';
    end if;
    raise sqlstate '${UNFINISHED_SQLSTATE}' using message = format('the Citus worker %s has not confirmed an earlier commit', (
      select min(nodename || ':' || nodeport) from pg_dist_node join pg_dist_transaction using (groupid)
      where gid = pending[1] and noderole = 'primary'));
  end $$;

  -- For a transaction that continues. The rollback of the block releases the locks of the recovery.
  create function hf.await_commits() returns void ${AS_OWNER} as $$ begin
    perform hf.finish_commits();
    raise no_data_found;
  exception when no_data_found then null;
  end $$`

const SELECT_NODE = `
  select exists (select from pg_dist_node where groupid = 0) as "isRegistered",
    exists (select from pg_dist_partition where logicalrelid = to_regclass('hf.two_phase')) as "isManaged",
    (select proowner::regrole::text from pg_proc where oid = to_regproc('hf.finish_commits')
      and not has_function_privilege(proowner, 'pg_catalog.recover_prepared_transactions()', 'execute')) as "unprivileged"`

interface NodeRow {
  readonly isRegistered: boolean
  readonly isManaged: boolean
  /** The owner of `hf.finish_commits`, if it may not run the recovery. */
  readonly unprivileged: string | null
}

const SELECT_WITHOUT_TRIGGER = `
  select oid::regclass::text as name from pg_class c
  where relnamespace = to_regnamespace($1) and relkind in ('r', 'p') and relname <> 'two_phase'
    and not exists (select from pg_trigger where tgrelid = c.oid and tgname = 'two_phase')
  order by relname`

/** Other writers queue behind CREATE TRIGGER while it waits, so it waits briefly and often. */
const TRIGGER_LOCK = { timeoutMs: 200, attemptsMax: 600 }

/**
 * Creates what is missing. It runs after Holdfast's migrations and before the service's.
 *
 * @throws HF_CONFIG_INVALID if the cluster lacks a step of its setup, or if the release that declares
 *   an existing service as distributed also distributes its tables.
 */
export async function install(
  withLock: WithLock,
  migrations: readonly { readonly sql: string }[],
): Promise<void> {
  await withLock((tx) => declareService(tx, migrations))
  await installForLibrary(withLock)
}

/** Like `install`, for a worker or a client. They may share their tables with a service that is not declared yet. */
export async function installForLibrary(withLock: WithLock): Promise<void> {
  for (const table of await withLock(createObjects)) {
    for (let attempts = 1; ; attempts += 1) {
      try {
        await withLock((tx) => createTrigger(tx, table))
        break
      } catch (error) {
        const mayRetry = attempts < TRIGGER_LOCK.attemptsMax
        if (!mayRetry || !isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT')) throw error
      }
    }
  }
}

/** The comment of `hf.use_two_phase` until a service that is declared with `distributed` has started. */
const UNDECLARED = 'undeclared'

async function declareService(
  tx: Transaction,
  migrations: readonly { readonly sql: string }[],
): Promise<void> {
  const { rows } = await tx.query(
    `select where to_regclass('hf.two_phase') is null or obj_description(to_regproc('hf.use_two_phase'), 'pg_proc') = $1`,
    [UNDECLARED],
  )
  if (rows.length === 0) return
  await verifyDeclaredFirst(tx, migrations)
  await createObjects(tx)
  await tx.script(`comment on function ${tx.schema}.use_two_phase() is null`)
}

/** Returns the tables that still need their trigger. */
async function createObjects(tx: Transaction): Promise<readonly string[]> {
  const missing = await tx.query(`select where to_regclass('hf.two_phase') is null`)
  if (missing.rows.length > 0)
    await tx.script(
      qualify(
        `${CREATE_OBJECTS}; comment on function hf.use_two_phase() is '${UNDECLARED}'`,
        tx.schema,
      ),
    )
  const [node] = (await hasCitus(tx)) ? (await tx.query<NodeRow>(SELECT_NODE)).rows : []
  if (node !== undefined) verifyNode(node)
  if (node?.isManaged === false)
    await tx.query(`select citus_add_local_table_to_metadata('hf.two_phase')`)
  const { rows } = await tx.query<{ name: string }>(SELECT_WITHOUT_TRIGGER, [tx.schema])
  return rows.map(({ name }) => name)
}

/** The instances of the previous release would neither wait for the workers nor send them their tenant. */
async function verifyDeclaredFirst(
  tx: Transaction,
  migrations: readonly { readonly sql: string }[],
): Promise<void> {
  const { rowCount: applied } = await tx.query(
    `select from hf.migration where scope = 'service' and ${HAS_CITUS}`,
  )
  if (applied === 0 || !migrations.slice(applied).some(({ sql }) => DISTRIBUTES.test(sql))) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      'this release both declares an existing service as distributed and distributes its tables',
    fix: 'Deploy the declaration without that migration first, and add the migration once no older instance is running.',
  })
}

function verifyNode({ isRegistered, unprivileged }: NodeRow): void {
  if (!isRegistered)
    refuse(
      "the Citus coordinator is not in its cluster's metadata, which two-phase commit needs",
      "As a superuser, run: select citus_set_coordinator_host('<host>', <port>)",
    )
  if (unprivileged !== null)
    refuse(
      `the role ${unprivileged} may not finish the commits of Citus`,
      `As a superuser, run: grant execute on function recover_prepared_transactions() to ${unprivileged}`,
    )
}

function refuse(detail: string, fix: string): never {
  throw new HoldfastError('HF_CONFIG_INVALID', { detail, fix })
}

function createTrigger(tx: Transaction, table: string): Promise<void> {
  return tx.script(`
    set local lock_timeout = ${TRIGGER_LOCK.timeoutMs};
    create or replace trigger two_phase before insert or update or delete on ${table} for each statement
      when (current_setting('${TWO_PHASE_SETTING}', true) is distinct from 'on')
      execute function ${tx.schema}.two_phase_trigger()`)
}
