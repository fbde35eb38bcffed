/**
 * The SQL that recognizes a copy of a database, and the work that it holds back (ADR 0146).
 */

/** The ID of a hosted branch, or null. A branch keeps the identity of its parent, and a failover keeps the branch. */
export const BRANCH_SQL = `nullif(current_setting('neon.branch_id', true), '')`

/**
 * A SQL condition on `hf.restore`: the row was written in another database. A role that may not read the system
 * identifier sees only the beginning of an identity. The branch is read as JSON, because an older table lacks it.
 */
export const IS_COPY_SQL: string = `(
  not starts_with(identity || '/', hf.database_identity() || '/')
    and not starts_with(hf.database_identity(), identity || '/')
  or (to_jsonb(restore) ->> 'branch' <> ${BRANCH_SQL}) is true)`

/**
 * A SQL condition for each statement that starts work. It is false on a copy whose work has not been held yet.
 *
 * The first function is declared immutable, so PostgreSQL evaluates it when it plans the statement, and a true result
 * removes the whole condition. A copy has other sessions, or else a table that was created or truncated anew, and the
 * argument makes the plan depend on that table.
 */
export const IS_COPY_CHECKED: string = `(hf.was_copy_checked('hf.restore'::regclass) or hf.is_copy_checked())`

/** What holding adds to the version of a job or a schedule. No worker takes an item of a version above its own. */
export const HELD_VERSION = 1_000_000_000

/** Returns the SQL condition that a job or a schedule is held. A job with a proposal has a negative version. */
export const isHeldVersionSql = (version = 'version'): string =>
  `(${version} > ${HELD_VERSION / 2})`

/** Like `isHeldVersionSql`, for a version that was read. */
export const isHeldVersion = (version: number): boolean => version > HELD_VERSION / 2

/** The version of a job's input, whether or not the job is held or has a proposal. */
export const INPUT_VERSION_SQL: string = `abs(version - ${isHeldVersionSql()}::int * ${HELD_VERSION})`

/** What holding adds to the time of a delayed event. */
export const HELD_DELAY_SQL = `interval '400000 days'`

/** True for a delayed event that is held. */
export const IS_HELD_DELAY_SQL: string = `due_at > now() + ${HELD_DELAY_SQL} / 2`

/** Tells an operator how to end the hold. */
export const RELEASE_OR_DISCARD: string =
  'After a restore or a move, run `holdfast restored --release --yes`. ' +
  'On a copy for testing, run `holdfast restored --discard --yes`.'

// An embedded database is never checked, so it has no start time.
const IS_CHECKED = `server_started_at is null or not ${IS_COPY_SQL}`

/** Creates the columns and the functions. */
export const COPY_TABLES: string = `
alter table hf.restore add column branch text, add column held_at timestamptz;
comment on column hf.restore.branch  is 'The hosted branch on which the database was last checked';
comment on column hf.restore.held_at is 'Set while the unfinished work of a copy waits to be released or discarded';

create function hf.was_copy_checked(dependency regclass) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from hf.restore where is_only_row and (${IS_CHECKED}));
end $$;

create function hf.is_copy_checked() returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- The row is missing after a truncation, and during a restore, which creates the primary keys last.
  return coalesce(
    (select ${IS_CHECKED} from hf.restore where is_only_row),
    exists (select from pg_index where indrelid = 'hf.restore'::regclass)
  );
end $$;
comment on function hf.was_copy_checked is 'Like is_copy_checked, but evaluated when a statement is planned';
comment on function hf.is_copy_checked  is 'False on a copy of a database, until its unfinished work has been held';
`
