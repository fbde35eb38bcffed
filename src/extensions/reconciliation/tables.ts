/**
 * The tables that hold the results of reconciliations.
 */
import type { Migration } from '../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.reconciliation (
  name         text primary key,
  outcome      text check (outcome in ('completed', 'stopped', 'failed')),
  detail       text,
  finished_at  timestamptz,
  completed_at timestamptz,
  follow_up    jsonb,
  records      bigint not null default 0,
  repairs      bigint not null default 0,
  request      jsonb,
  created_at   timestamptz not null default clock_timestamp()
) with (fillfactor = 50);
comment on table  hf.reconciliation              is 'Result of the latest comparison of each reconciliation';
comment on column hf.reconciliation.outcome      is 'stopped: too many records differ, so none was repaired; failed: a side could not be read';
comment on column hf.reconciliation.detail       is 'Why the comparison stopped or failed';
comment on column hf.reconciliation.completed_at is 'End of the latest comparison that neither stopped nor failed';
comment on column hf.reconciliation.follow_up    is 'Options of the next comparison, if it starts after the grace period to confirm differences or repairs';
comment on column hf.reconciliation.records      is 'Number of records on the larger side';
comment on column hf.reconciliation.repairs      is 'Number of successful repairs so far';
comment on column hf.reconciliation.request      is 'Options of a comparison that an operator has requested and that has not finished';

create table hf.difference (
  reconciliation text not null,
  key            text not null,
  expected       jsonb not null,
  actual         jsonb not null,
  found_at       timestamptz not null,
  state          text not null,
  detail         text,
  retries        int not null,
  primary key (reconciliation, key)
);
comment on table  hf.difference          is 'Keys on which the two sides disagreed in the latest comparison';
comment on column hf.difference.expected is 'Array of the values that this side has for the key. More than one is a duplicate';
comment on column hf.difference.found_at is 'End of the first comparison that found these values';
comment on column hf.difference.state    is 'See DifferenceState, or "States of a difference" in the reconciliation guide';
comment on column hf.difference.retries  is 'How often an operator had the repair repeated. Part of its idempotency key';
`

/** See `TableSet.migrations` for the rules. */
export const RECONCILIATION_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'reconciliation', sql: INITIAL },
]
