/**
 * The columns and tables that each kind of work has (`core/queue`).
 *
 * They are part of the kinds' first migrations, so once those are released, a change needs new ones.
 */
import { BUCKET_COLUMN } from '../db/tables/buckets.ts'

/** The highest priority that an item can be enqueued with. */
export const PRIORITY_MAX = 100

/** After this many crashes in a row, an item is a suspect. */
export const CRASHES_SUSPECT = 2

/** An account's ready items start in ascending order of this. `hf.rank_of` must match it. */
export const RANK_SQL: string = `(case when crashes > 0 then -${PRIORITY_MAX} - crashes else -priority end)`

/** True for an item that has crashed although it ran as a suspect. */
export const IS_LIKELY_CAUSE_SQL: string = `(crashes > ${CRASHES_SUSPECT} and expires_at is null)`

/** An item is stuck after retries of this length. */
export const STUCK_AFTER_SQL = `interval '10 minutes'`

/** The condition of an index, which an item without a setback never enters. */
export const MAY_BE_STUCK_SQL: string = `retrying_since is not null and expires_at is null and status <> 'parked' and (setback_at - retrying_since >= ${STUCK_AFTER_SQL} or status = 'ready')`

/** The columns by which the queue schedules an item. */
export const WORK_COLUMNS: string = `
  name           text collate "C" not null,
  tenant         text collate "C" not null,
  id             uuid not null,
  status         text not null,
  account        text collate "C" not null default '',
  key            text collate "C" not null default '',
  priority       int not null default 0,
  version        int not null default 1,
  progress       jsonb,
  error          text,
  failures       int not null default 0,
  crashes        int not null default 0,
  is_canceled    boolean not null default false,
  owner          text,
  wake_at        timestamptz,
  enqueued_at    timestamptz not null default clock_timestamp(),
  started_at     timestamptz,
  retrying_since timestamptz,
  setback_at     timestamptz,
  retried_ms     float8 not null default 0,
  retention_ms   float8 not null default 0,
  expires_at     timestamptz,
  ${BUCKET_COLUMN},
  primary key (name, tenant, id)`

const VACUUM_OFTEN = '(autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 2000)'

/** Returns the SQL that completes a table with `WORK_COLUMNS`. */
export const workTablesSql = (table: string): string => itemsSql(table) + limitsSql(table)

const itemsSql = (table: string): string => `
alter table hf.${table} set ${VACUUM_OFTEN};
create index ${table}_ready   on hf.${table} (name, account, ${RANK_SQL}, key, wake_at, id) where status = 'ready';
create index ${table}_timer   on hf.${table} (status, name, wake_at) where status in ('scheduled', 'blocked', 'running', 'parked', 'failed');
create index ${table}_suspect on hf.${table} (crashes) where ${IS_LIKELY_CAUSE_SQL};
create index ${table}_stuck   on hf.${table} (name, (setback_at - retrying_since) desc, retrying_since) where ${MAY_BE_STUCK_SQL};
create index ${table}_expiry  on hf.${table} (expires_at) where expires_at is not null;
comment on column hf.${table}.tenant         is 'Tenant of the principal, or empty. It decides who can read the row';
comment on column hf.${table}.account        is 'The tenant, or else the user, or empty. Accounts take turns';
comment on column hf.${table}.status         is 'scheduled, ready, running, blocked, parked, completed, failed or canceled';
comment on column hf.${table}.key            is 'Key of the limits, within the tenant';
comment on column hf.${table}.crashes        is 'Counts the leases that have expired since the last progress';
comment on column hf.${table}.owner          is 'ID of the claim that holds the lease. No other claim can commit';
comment on column hf.${table}.wake_at        is 'When the item is due, when it became ready, or when its lease expires';
comment on column hf.${table}.started_at     is 'Start of the latest attempt';
comment on column hf.${table}.retrying_since is 'First setback since the last progress';
comment on column hf.${table}.setback_at     is 'Latest setback';
comment on column hf.${table}.retried_ms     is 'The part of retry.maxDuration that attempts and their delays have used';
comment on column hf.${table}.expires_at     is 'When the row is deleted. Null until the item has finished';
`

const limitsSql = (table: string): string => `
create table hf.${table}_start (
  owner      text not null,
  position   int not null,
  scope      text collate "C" not null,
  count      int not null,
  window_ms  float8 not null,
  expires_at timestamptz not null,
  ${BUCKET_COLUMN},
  primary key (owner, position)
);
create index ${table}_start_scope  on hf.${table}_start (scope, expires_at);
create index ${table}_start_expiry on hf.${table}_start (expires_at) where count > 0;
comment on table  hf.${table}_start       is 'The recent starts under a rate limit';
comment on column hf.${table}_start.scope is 'The name, followed by the tenant and the key for a limit per key';

create table hf.${table}_rate (
  scope  text collate "C" primary key,
  max    int not null,
  per_ms float8 not null,
  ${BUCKET_COLUMN}
);
comment on table hf.${table}_rate is 'The rates that the application has set for single keys';

create table hf.${table}_breaker (
  scope      text collate "C" primary key,
  failures   int not null,
  retry_at   timestamptz not null,
  expires_at timestamptz not null
);
create index ${table}_breaker_expiry on hf.${table}_breaker (expires_at) where failures > 0;
comment on table  hf.${table}_breaker          is 'The failures in a row of each key that has a circuit breaker';
comment on column hf.${table}_breaker.retry_at is 'End of the cooldown after the last failure';
`

const ATTEMPT_COLUMNS = 'add column error_code text, add column attempt_history jsonb'

/** Returns the migration that adds the columns of version 0.3. `copy` names a table with the same columns. */
export const attemptColumnsSql = (table: string, copy?: string): string => `
alter table hf.${table} ${ATTEMPT_COLUMNS};
${copy === undefined ? '' : `alter table if exists hf.${copy} ${ATTEMPT_COLUMNS};`}
comment on column hf.${table}.error_code      is 'How the latest unsuccessful attempt has ended';
comment on column hf.${table}.attempt_history is 'The first and the latest unsuccessful attempts';
`

/** Returns the migration that adds the pattern of an error. `copy` names a table with the same columns. */
export const patternColumnSql = (table: string, copy?: string): string => `
alter table hf.${table} add column error_pattern text;
${copy === undefined ? '' : `alter table if exists hf.${copy} add column error_pattern text;`}
comment on column hf.${table}.error_pattern is 'The error without its IDs and numbers, by which errors are grouped';
`
