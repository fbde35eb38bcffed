/**
 * The tables of leader election (ADR 0040). Leases and their fence belong to the core.
 */
import { IS_ADDED_LATER_SQL } from '../../core/schema/framework-migrations.ts'
import type { Migration } from '../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.leader (
  name   text primary key,
  round  bigint not null,
  token  bigint not null,
  cursor jsonb
) with (fillfactor = 50);
comment on table  hf.leader        is 'Progress of each declared leader';
comment on column hf.leader.round  is 'Number of committed rounds';
comment on column hf.leader.token  is 'Fencing token of the last committed round';
comment on column hf.leader.cursor is 'The last cursor that a round returned';

create table hf.token_epoch (
  is_only_row boolean primary key default true check (is_only_row),
  identity    text   not null,
  token_base  bigint not null,
  server_started_at timestamptz not null default pg_postmaster_start_time()
);
-- A database that gets this table later may be a restored backup from before its leaders ran. The first
-- election then raises the base, as it does after a restart (R3 in token-epoch.ts).
insert into hf.token_epoch (identity, token_base, server_started_at) values (hf.database_identity(), 0,
  case when ${IS_ADDED_LATER_SQL} then '-infinity' else pg_postmaster_start_time() end);
comment on table  hf.token_epoch            is 'Detects a restore, after which hf.lease may hold tokens that were already superseded';
comment on column hf.token_epoch.identity   is 'hf.database_identity() when the epoch began';
comment on column hf.token_epoch.token_base is 'The tokens of leaders in this epoch are above this value';
comment on column hf.token_epoch.server_started_at is 'Start of the server on which token_base was last raised. Every physical restore changes it';
`

/** See `TableSet.migrations` for the rules. */
export const LEADER_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'leaders', sql: INITIAL },
]
