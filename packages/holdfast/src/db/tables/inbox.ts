/**
 * The tables with which a service deduplicates and limits what it receives.
 */
import { BUCKET_COLUMN, UNASSIGNED_BUCKET } from './buckets.ts'

/** Creates the tables. */
export const INBOX_TABLES: string = `
-- There is no index on created_at: retention scans the table by block range.
create table hf.inbox (
  scope       text not null,
  id          text not null,
  state       text not null default 'done' check (state in ('done', 'cancelled', 'dead')),
  fingerprint bytea,
  status      int,
  response    text,
  created_at  timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  primary key (scope, id)
);
-- Finds the few rows without a bucket that a compensation has changed, while a move holds writes.
create index inbox_unassigned_cancelled on hf.inbox (scope, id) where bucket = ${UNASSIGNED_BUCKET} and state <> 'done';
comment on table  hf.inbox             is 'Processed commands and events, recorded in the handler''s transaction for deduplication';
comment on column hf.inbox.scope       is 'call:service.operation:caller, event:edge, or dead:edge';
comment on column hf.inbox.id          is 'Idempotency key of the call, or ID of the event';
comment on column hf.inbox.state       is 'done: processed; cancelled: canceled before it arrived; dead: an operator''s decision about a dead letter';
comment on column hf.inbox.fingerprint is 'Salted hash of the input. A different input with the same key is rejected';
comment on column hf.inbox.status      is 'HTTP status of the stored response';
comment on column hf.inbox.response    is 'Stored response body. It is text because jsonb would not preserve the exact bytes';
comment on column hf.inbox.bucket is 'Bucket of the shard key. -1: written while the service was not sharded';

create unlogged table hf.quota (
  caller  text primary key,
  full_at timestamptz not null
) with (fillfactor = 50);
comment on table  hf.quota         is 'Rate limit state per caller, shared by all instances. Unlogged, so a database crash resets it';
comment on column hf.quota.full_at is 'Time at which the caller''s token bucket is full again';

create table hf.idempotency_scope (
  command text primary key,
  scope   text not null
);
comment on table  hf.idempotency_scope         is 'How the keys in hf.inbox are scoped. Delete a row to accept a release that changes this';
comment on column hf.idempotency_scope.command is 'service.operation';
comment on column hf.idempotency_scope.scope   is 'Which requests share a key';
`
