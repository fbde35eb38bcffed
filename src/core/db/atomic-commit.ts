/**
 * Finds the foreign tables and Citus tables that a service can write to.
 *
 * The other server commits such a write first. If the local commit then fails, the write remains
 * without its idempotency key, and a retry repeats it (docs/failures/non-atomic-commit.md). A service
 * that is declared as distributed may write to Citus tables, because it commits in two phases.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from './connection.ts'
import type { Transaction } from './database.ts'
import { USABLE_SCHEMAS_SQL } from './framework-schema.ts'
import { NOT_PERMITTED, sqlStateOf } from './migrations/migration-errors.ts'

const NAMES_MAX = 20
const UNDEFINED_FILE = '58P01'

const FOREIGN_FIX =
  "Make each table read-only. With postgres_fdw, run: alter foreign table <name> options (add updatable 'false', add truncatable 'false'). Or revoke insert, update, delete and truncate from the named role, also on the table's parents and views. Write to the other server from a job or a subscriber, with its own connection"
const CITUS_FIX =
  "Restart a worker that has started before Citus was installed. With `serve`, declare the database with `distributed` from 'holdfast/citus' (docs/reference/scaling.md#citus). Or make the tables local with undistribute_table('<name>'), or revoke the named role's privileges to write to them"
const DISTRIBUTED_FIX =
  "Keep Holdfast's own tables local, create the extension before Holdfast starts, and run `holdfast migrate`"

/** Returns false if the database has no foreign-data wrapper, and either no Citus or `commitsInTwoPhases`. */
export async function mayHaveNonAtomicWrites(executor: Executor): Promise<boolean> {
  const { rows } = await executor.query<{ wrapper: string | null }>(SELECT_SOURCES, [])
  const hasOnlyCitus = rows.length === 1 && rows[0]?.wrapper === null
  return hasOnlyCitus ? !(await commitsInTwoPhases(executor)) : rows.length > 0
}

/** On Citus, returns true if every write to Holdfast's tables commits in two phases (`extensions/citus/install.ts`). */
export async function commitsInTwoPhases(executor: Executor): Promise<boolean> {
  return (await executor.query(SELECT_IF_TWO_PHASE, [])).rows.length > 0
}

/**
 * For a process that has started before Citus was installed, and so neither commits in two phases nor waits for the
 * cluster's workers.
 *
 * @throws HF_DB_UNREACHABLE (effect none), for which work waits without using up its attempts.
 */
export async function assertNoCitusTables(executor: Executor): Promise<void> {
  if ((await executor.query(`${CITUS_TABLES} limit 1`, [])).rows.length === 0) return
  throw new HoldfastError('HF_DB_UNREACHABLE', {
    detail:
      'this process started before Citus was installed, so its writes to distributed tables could take effect twice',
    fix: 'Restart the process.',
    effect: 'none',
  })
}

/** Returns HF_CONFIG_INVALID if there are such tables. `subject` names the service and its shard. */
export async function findNonAtomicWrites(
  tx: Transaction,
  subject: string,
  isDistributed = false,
): Promise<HoldfastError | undefined> {
  const refusal = (problem: string, fix: string): HoldfastError =>
    new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the work of '${subject}' could take effect twice, because ${problem}`,
      fix: `${fix} (docs/failures/non-atomic-commit.md).`,
    })
  for (const { wrapper } of (await tx.query<{ wrapper: string | null }>(SELECT_SOURCES)).rows) {
    try {
      const { rows } = await tx.savepoint(async () => {
        // The estimated cost of a recursive query can start JIT, which takes seconds.
        await tx.script('set local jit = off')
        const text = selectWritable(wrapper, isDistributed)
        const value = await tx.query<{ name: string }>(text, [tx.schema])
        return { keep: false, value }
      })
      if (rows.length === 0) continue
      const citusFix = isDistributed ? DISTRIBUTED_FIX : CITUS_FIX
      const [kind, fix] = wrapper === null ? ['Citus', citusFix] : ['foreign', FOREIGN_FIX]
      const names = rows.slice(0, NAMES_MAX).map(({ name }) => name)
      const tables = `${rows.length} writable ${kind} table(s)`
      return refusal(`${tables} can commit separately: ${names.join(', ')}`, fix)
    } catch (error) {
      if (wrapper === null && sqlStateOf(error) === NOT_PERMITTED)
        return refusal(
          'its role cannot check for Citus tables',
          'Grant it select on pg_dist_partition',
        )
      // Nothing can write through a wrapper whose library is missing.
      if (wrapper === null || sqlStateOf(error) !== UNDEFINED_FILE) throw error
    }
  }
  return undefined
}

/** The OID of each foreign-data wrapper, and null for Citus. Most databases have neither. */
const SELECT_SOURCES = `
  select oid::text as wrapper from pg_foreign_data_wrapper where fdwhandler <> 0
  union all select null where to_regclass('pg_catalog.pg_dist_partition') is not null`

/** False if the database has nothing that `findNonAtomicWrites` could find. It needs no transaction. */
export async function hasRemoteSources(executor: Executor): Promise<boolean> {
  return (await executor.query(SELECT_SOURCES, [])).rows.length > 0
}

/** Selects a row if Holdfast has a schema, and each of them has what makes Citus commit in two phases. */
const SELECT_IF_TWO_PHASE = `
  select 1 as found
  from (${USABLE_SCHEMAS_SQL}) as usable
  having bool_and(
    -- Citus manages the table two_phase.
    exists (
      select from pg_catalog.pg_dist_partition
      where logicalrelid = to_regclass(name || '.two_phase'))
    -- Every other table has the trigger that writes to it. A migration commits before its tables get theirs.
    and not exists (
      select from pg_catalog.pg_class c
      where relnamespace = to_regnamespace(name)
        and relkind in ('r', 'p')
        and relname <> 'two_phase'
        and not exists (select from pg_catalog.pg_trigger where tgrelid = c.oid and tgname = 'two_phase')))`

const canWrite = (relation: string): string =>
  `(has_any_column_privilege(actor.oid, ${relation}, 'insert, update')
    or has_table_privilege(actor.oid, ${relation}, 'delete, truncate'))`

/**
 * The roles that the service can act as. The grants on Holdfast's tables reveal the service's role
 * to the migration role, and the role of an application that runs its own transactions.
 */
const ACTOR = `
  select r.oid from pg_roles r where pg_has_role(session_user, r.oid, 'member') or exists (
    select from pg_class, aclexplode(relacl) where relnamespace = to_regnamespace($1)
      and privilege_type = 'INSERT' and grantee <> relowner and pg_has_role(grantee, r.oid, 'member'))
  union
  select proowner from actor, pg_proc p
  where prosecdef and pronamespace::regnamespace::text !~ '^(pg_|hf(_|$))' and (
    has_function_privilege(actor.oid, p.oid, 'execute') and has_schema_privilege(actor.oid, pronamespace, 'usage')
    or exists (select from pg_trigger where tgfoid = p.oid and ${canWrite('tgrelid')}))`

/** A write through a parent, a view or a rule needs no privilege on the table that it reaches. */
const LINK = `
  select inhrelid, inhparent from pg_inherits
  union all
  select refobjid, ev_class from pg_rewrite w join pg_class c on c.oid = ev_class and relkind <> 'm'
    join pg_depend on classid = 'pg_rewrite'::regclass and objid = w.oid and refclassid = 'pg_class'::regclass`

/** `hf.two_phase` is always empty (`extensions/citus`), and must not keep an earlier release from starting. */
const CITUS_TABLES = `
  select c.oid from pg_catalog.pg_dist_partition join pg_class c on c.oid = logicalrelid
  where not (relname = 'two_phase' and relnamespace::regnamespace::text ~ '^hf(_|$)')`

/** If Citus manages that table, two-phase commit covers all of the application's. */
const UNPROTECTED_TABLES = `${CITUS_TABLES} and (relnamespace = to_regnamespace($1)
  or not exists (select from pg_catalog.pg_dist_partition where logicalrelid = to_regclass('hf.two_phase')))`

function selectWritable(wrapper: string | null, isDistributed: boolean): string {
  const citusTables = isDistributed ? UNPROTECTED_TABLES : CITUS_TABLES
  const tables =
    wrapper === null
      ? citusTables
      : `select ftrelid from pg_foreign_table join pg_foreign_server s on s.oid = ftserver where srvfdw = ${wrapper}`
  // The updatability test locks the table, so it comes after the test of the privileges.
  return `
    with recursive actor as (${ACTOR}), path(target, entry) as (
      select oid, oid from (${tables}) as remote(oid)
      union select target, source from path join (${LINK}) as link(entry, source) using (entry)),
    permitted as materialized (
      select distinct on (target) target, actor.oid::regrole as role from path, actor
      where ${canWrite('entry')} order by target, pg_get_userbyid(actor.oid) <> session_user)
    select format('%s (as %s)', target::regclass, role) as name from permitted
    where pg_relation_is_updatable(target, false) <> 0 order by 1`
}
