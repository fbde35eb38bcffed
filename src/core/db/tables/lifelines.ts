/**
 * The table in which workers say which connections end with their process (`queue/lifeline.ts`).
 *
 * It is unlogged, so a crash of the server and a failover empty it. Both end the connections of live workers.
 */

/** A migration, which must not change once it is released. */
export const LIFELINE_TABLES: string = `
create unlogged table hf.lifeline (
  worker       text collate "C" primary key,
  pids         int[]       not null,
  server_state text        not null,
  abandoned    text[]      not null,
  seen_at      timestamptz not null,
  ended_at     timestamptz
);
comment on table  hf.lifeline              is 'The connections of each worker, whose end shows that its process has ended';
comment on column hf.lifeline.worker       is 'Begins the owner of each of its leases';
comment on column hf.lifeline.pids         is 'The server processes of those connections';
comment on column hf.lifeline.server_state is 'Changes when the server restarts, or an operator ends a connection';
comment on column hf.lifeline.abandoned    is 'The ID and attempt of each function that still runs although its attempt has ended';
comment on column hf.lifeline.ended_at     is 'When another worker has found the connections gone';
`
