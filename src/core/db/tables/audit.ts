/**
 * The table that records what operators have changed (ADR 0077).
 */
import { BUCKET_COLUMN } from './buckets.ts'

/** Creates the table. */
export const AUDIT_TABLES: string = `
create table hf.audit (
  id      uuid primary key default gen_random_uuid(),
  at      timestamptz not null default clock_timestamp(),
  kind    text not null,
  name    text not null,
  item    text,
  action  text not null,
  count   int not null default 0,
  actor   text not null,
  reason  text not null,
  ${BUCKET_COLUMN}
);
create index audit_subject on hf.audit (kind, name, item, at);
create index audit_expiry  on hf.audit (at);
comment on table  hf.audit         is 'One row for each action of an operator that has changed this database. A new row deletes those older than 90 days';
comment on column hf.audit.id      is 'An action that changes several shards has the same ID on each';
comment on column hf.audit.item    is 'One of the things with this name, such as the ID of a run. Null if the action applied to all';
comment on column hf.audit.count   is 'Number of events that the action has redriven or discarded in this database';
`
