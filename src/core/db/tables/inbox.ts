/**
 * The tables with which a service deduplicates and limits what it receives.
 */
import { BUCKET_COLUMN } from './buckets.ts'

/** Creates the tables. */
export const INBOX_TABLES: string = `
-- The columns are ordered so that they need no padding. There is no index on created_at: retention
-- scans the table by block range.
create table hf.inbox (
  id          uuid primary key,
  created_at  timestamptz not null default clock_timestamp(),
  kind        int not null,
  ${BUCKET_COLUMN},
  status      smallint,
  state       text not null default 'done' check (state in ('done', 'cancelled', 'dead')),
  fingerprint bytea,
  response    text
);
-- Finds dead-letter decisions, and the few rows that a compensation has changed while a move holds writes.
create index inbox_not_done on hf.inbox (state, bucket, id) where state <> 'done';
comment on table  hf.inbox             is 'Processed commands and events, recorded in the handler''s transaction for deduplication';
comment on column hf.inbox.id          is 'hf.inbox_id of the scope and the idempotency key or event ID';
comment on column hf.inbox.kind        is 'hf.inbox_kind of the command, or of event, once or dead. It selects the retention';
comment on column hf.inbox.state       is 'done: processed; cancelled: canceled before it arrived; dead: an operator''s decision about a dead letter';
comment on column hf.inbox.fingerprint is 'Salted hash of the input. A different input with the same key is rejected';
comment on column hf.inbox.status      is 'HTTP status of the stored response';
comment on column hf.inbox.response    is 'Stored response body. It is text because jsonb would not preserve the exact bytes';
comment on column hf.inbox.bucket is 'Bucket of the shard key. -1: written while the service was not sharded';

-- execution/inbox-id.ts computes the same values.
create function hf.inbox_id(scope text, key text) returns uuid language sql stable as $$
  select (prefix || substr(digest, length(prefix) + 1, 32 - length(prefix)))::uuid
  from encode(sha256(convert_to(scope, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8')), 'hex') as digest,
    replace(coalesce(substring(key collate "C" from '^([0-9a-f]{8}-[0-9a-f]{4})-7'), ''), '-', '') as prefix
$$;
create function hf.inbox_kind(name text) returns int language sql stable as $$
  select ('x' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 8))::bit(32)::int
$$;
comment on function hf.inbox_id   is 'The ID of the inbox row of a key. Its scope is call:service.operation[:caller], event:edge or once';
comment on function hf.inbox_kind is 'The kind of inbox rows: call:service.operation[:generated|:transient|:webhook], event, once or dead';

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
