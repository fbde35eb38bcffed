/**
 * Rolls back a transaction that has written to a table on another server, which would commit separately.
 *
 * A process does not start with such a table (`atomic-commit.ts`), so only the commits of one that has found a table
 * later are checked. Its other transactions continue.
 */
import type { Statement } from './connection.ts'

/** Raised by the check. */
export const REMOTE_WRITE_SQLSTATE = 'HF0F1'

/** The connections to one set of Holdfast's tables. */
interface Place {
  readonly address: string | undefined
  readonly schema: string
}

/** Only the tables of Citus commit in two phases, and only for a process that has started with it. */
const checkSql = (isDistributed: boolean): string => `
  do $$
  declare
    written oid[] := array(
      select relation from pg_catalog.pg_locks where pid = pg_backend_pid() and mode = 'RowExclusiveLock');
    remote oid := (select min(ftrelid) from pg_catalog.pg_foreign_table where ftrelid = any(written));
  begin
    if remote is null and ${!isDistributed} and to_regclass('pg_catalog.pg_dist_partition') is not null then
      remote := (select min(logicalrelid::oid) from pg_catalog.pg_dist_partition where logicalrelid = any(written));
    end if;
    if remote is not null then
      raise exception '% is on another server', remote::regclass
        using errcode = '${REMOTE_WRITE_SQLSTATE}', table = remote::regclass::text;
    end if;
  end $$`

const checks = new Map<string, Statement>()

const keyOf = ({ address, schema }: Place): string => `${schema} ${address}`

/** Makes each later commit at a place fail if it has written to such a table. */
export function refuseRemoteWrites(place: Place, isDistributed: boolean): void {
  checks.set(keyOf(place), { text: checkSql(isDistributed), params: [] })
}

/** Ends `refuseRemoteWrites`. */
export function allowRemoteWrites(place: Place): void {
  checks.delete(keyOf(place))
}

/** Returns the statement that must precede a commit. There usually is none. */
export function findRemoteWriteCheck(place: Place): Statement | undefined {
  return checks.size === 0 ? undefined : checks.get(keyOf(place))
}
