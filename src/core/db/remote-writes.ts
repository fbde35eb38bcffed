/**
 * Rolls back a transaction that has written to a table on another server, which would commit separately.
 *
 * A process does not start with such a table (`atomic-commit.ts`). So a commit is checked only if the process has found
 * one later, or if its server has loaded Citus, where a table can be distributed at any moment.
 */
import type { Connection, Statement } from './connection.ts'

/** Raised by the check. */
export const REMOTE_WRITE_SQLSTATE = 'HF0F1'

/** The connections to one set of Holdfast's tables. */
interface Place {
  readonly address: string | undefined
  readonly schema: string
}

/** `two_phase` is written by Holdfast's triggers on Citus, and is always empty (`extensions/citus/install.ts`). */
const checkSql = (includesCitus: boolean): string => `
  do $$
  declare
    written oid[] := array(
      select relation from pg_catalog.pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock');
    remote oid := (select min(ftrelid) from pg_catalog.pg_foreign_table where ftrelid = any(written));
  begin
    if remote is null and ${includesCitus} and to_regclass('pg_catalog.pg_dist_partition') is not null then
      remote := (
        select min(c.oid) from pg_catalog.pg_dist_partition join pg_catalog.pg_class c on c.oid = logicalrelid
        where c.oid = any(written) and not (relname = 'two_phase' and relnamespace::regnamespace::text ~ '^hf(_|$)'));
    end if;
    if remote is not null then
      raise exception '% is on another server', remote::regclass
        using errcode = '${REMOTE_WRITE_SQLSTATE}', table = remote::regclass::text;
    end if;
  end $$`

const CHECK_ALL: Statement = { text: checkSql(true), params: [] }
const CHECK_FOREIGN: Statement = { text: checkSql(false), params: [] }

const checkedPlaces = new Set<string>()

const keyOf = ({ address, schema }: Place): string => `${schema} ${address}`

/** Makes each later commit at a place fail if it has written to such a table. */
export function refuseRemoteWrites(place: Place): void {
  checkedPlaces.add(keyOf(place))
}

/** Ends `refuseRemoteWrites`. */
export function allowRemoteWrites(place: Place): void {
  checkedPlaces.delete(keyOf(place))
}

/**
 * Returns the statement that must precede a commit. There usually is none.
 *
 * @param hasRunApplication - False if all statements were Holdfast's own, or those of a migration.
 */
export function findRemoteWriteCheck(
  connection: Place & Pick<Connection, 'hasLoadedCitus'>,
  hasRunApplication: boolean,
): Statement | undefined {
  const { hasLoadedCitus } = connection
  if (hasLoadedCitus === true && hasRunApplication) return CHECK_ALL
  if (checkedPlaces.size === 0 || !checkedPlaces.has(keyOf(connection))) return undefined
  return hasLoadedCitus === undefined ? CHECK_FOREIGN : CHECK_ALL
}
