/**
 * What the database provides to producers: the application's own transactions that add jobs, runs or events.
 *
 * PostgreSQL commits the transactions that have notified one at a time. So a producer only requests its notification,
 * and a deferred trigger decides at the commit whether to send it (ADR 0118).
 *
 * Invariants:
 *   two-notifiers-per-channel: At most two transactions for each channel are between their notification and the end of
 *     their commit.
 *   silent-commits-are-announced: A commit stays silent only while another one is sending an empty payload, which tells
 *     listeners so.
 *   notification-locks-wait-for-commit: No lock is taken before the commit, whatever `set constraints` the application
 *     runs.
 *   prepared-transactions-never-notify: A transaction that is being prepared sends nothing, because PostgreSQL would
 *     reject it.
 */

/** The application may have changed its role by the time of the commit. */
const AS_OWNER = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'

/** A migration, which must not change once it is released. */
export const PRODUCER_TABLES: string = `
create table hf.notification (
  sender  xid8 not null default pg_current_xact_id(),
  channel text collate "C" not null,
  payload text collate "C" not null,
  primary key (sender, channel, payload)
) with (vacuum_truncate = off);
comment on table hf.notification is 'What open transactions will send. Each deletes its rows when it commits';

-- Returns true, so that it can be a condition of the statement that adds the work.
create function hf.notify_at_commit(channel text, payload text) returns boolean ${AS_OWNER} as $$
begin
  -- In this mode, no trigger would delete the row.
  if current_setting('session_replication_role') = 'replica' then
    return true;
  end if;
  set constraints hf.send_notification deferred;
  insert into hf.notification (channel, payload)
  values (channel, payload)
  on conflict do nothing;
  return true;
end $$;

-- Runs twice for each row. The first call deletes the row, which causes the second call. At a commit, the second call
-- is queued behind the application's own deferred triggers. Under "set constraints all immediate", it is nested in the
-- first call instead, and renews the request.
create function hf.send_notification() returns trigger ${AS_OWNER} set enable_seqscan = off as $$
begin
  -- On a table of another role, the columns could have types whose casts would run as the owner.
  if tg_relid <> 'hf.notification'::regclass then
    raise insufficient_privilege using message = 'this function serves only its own table';
  elsif tg_op = 'INSERT' then
    -- The physical address needs no predicate lock, so serializable transactions do not conflict here.
    if not current_setting('transaction_read_only')::boolean then
      delete from hf.notification where ctid = new.ctid;
    end if;
  elsif pg_trigger_depth() > 1 then
    perform hf.notify_at_commit(old.channel, old.payload);
  elsif current_query() ~* 'prepare[[:space:]]+transaction' then
    return null;
  elsif pg_try_advisory_xact_lock(tg_relid::int, hashtext(old.channel)) then
    perform pg_notify(old.channel, old.payload);
  elsif pg_try_advisory_xact_lock(tg_relid::int, ~hashtext(old.channel)) then
    perform pg_notify(old.channel, '');
  end if;
  return null;
end $$;
create constraint trigger send_notification after insert or delete on hf.notification
  deferrable initially deferred for each row execute function hf.send_notification();

create function hf.is_only_schema() returns boolean language plpgsql as $$
begin
  return pg_relation_size('hf.restore') > 0
    and (select count(*) = 1 from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)');
end $$;
comment on function hf.is_only_schema is 'True if Holdfast has no other schema here, and this one is not emptied';
`
