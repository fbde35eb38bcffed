/**
 * The statements that enforce quorum durability. They need no privileges and no session state.
 */

/** The SQLSTATE that `REQUIRE_QUORUM` raises. */
export const NO_QUORUM_SQLSTATE = 'HF0Q1'

/** A commit that has waited this long for standbys means that the quorum is missing. */
export const STANDBY_WAIT_MS_MAX = 2_000

/**
 * Runs directly before COMMIT, so that it overrides the role's and the handler's settings. A canceled
 * wait for the standbys is reported only by a warning, so warnings must reach the client.
 *
 * PostgreSQL waits for standbys only if a transaction has an ID and has written WAL. One that changed
 * nothing may still report what an unreplicated commit left behind. SQL cannot tell whether a
 * transaction has written WAL, so every one writes an empty record.
 */
export const REQUIRE_QUORUM: string = `do $$ begin
  if current_setting('synchronous_standby_names') = '' then
    raise exception 'synchronous_standby_names is empty' using errcode = '${NO_QUORUM_SQLSTATE}';
  end if;
  if current_setting('synchronous_commit') <> 'remote_apply' then
    set local synchronous_commit = on;
  end if;
  if current_setting('client_min_messages') = 'error' then
    set local client_min_messages = warning;
  end if;
  perform pg_logical_emit_message(true, 'holdfast', '');
end $$`

/**
 * Returns a row if the server still has synchronous standbys. It runs after COMMIT, because emptying
 * the setting makes all waiting commits succeed without a warning.
 */
export const CONFIRM_QUORUM = `select 1 where current_setting('synchronous_standby_names') <> ''`

/** The row of `INSPECT_QUORUM`. */
export interface QuorumStatus {
  readonly isConfigured: boolean
  /** The number of commits that have waited for longer than `STANDBY_WAIT_MS_MAX`. */
  readonly waiting: number
}

/** Any role can see what its own sessions wait for, even after their clients have left. */
export const INSPECT_QUORUM: string = `
  select current_setting('synchronous_standby_names') <> '' as "isConfigured",
    (select count(*)::int from pg_stat_activity
      where wait_event = 'SyncRep' and coalesce(query_start, backend_start)
        < clock_timestamp() - interval '${STANDBY_WAIT_MS_MAX} milliseconds') as waiting`
