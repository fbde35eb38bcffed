/**
 * The table that detects a release which changes the scope of a command's idempotency keys.
 */

/** Creates the table. */
export const IDEMPOTENCY_SCOPE_TABLE = `
create table hf.idempotency_scope (
  command text primary key,
  scope   text not null
);
comment on table  hf.idempotency_scope         is 'How the keys in hf.inbox are scoped. Delete a row to accept a release that changes this';
comment on column hf.idempotency_scope.command is 'service.operation';
comment on column hf.idempotency_scope.scope   is 'Which requests share a key';
`
