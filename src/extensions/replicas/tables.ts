/**
 * The table through which a service measures its replicas and remembers failovers (ADR 0055).
 */
import type { Migration } from '../../core/db/migrations/migration.ts'

const INITIAL = `
create table hf.heartbeat (
  cluster         text    not null,
  timeline        bigint  not null,
  id              uuid    not null default gen_random_uuid(),
  beat            bigint  not null,
  lsn             numeric not null,
  promoted_at_lsn numeric,
  incarnation     text    not null,
  primary key (cluster, timeline)
) with (fillfactor = 50);
comment on table  hf.heartbeat                 is 'One row for each timeline on which the service has run with replicas';
comment on column hf.heartbeat.cluster         is 'System identifier, or empty if the server does not report it';
comment on column hf.heartbeat.id              is 'Changes with the incarnation, because a server that restarts may have been rewound';
comment on column hf.heartbeat.incarnation     is 'Start time of the server that wrote the latest beat';
comment on column hf.heartbeat.beat            is 'Counter that instances increment on the primary and look for on replicas';
comment on column hf.heartbeat.lsn             is 'WAL position before the latest beat, in bytes';
comment on column hf.heartbeat.promoted_at_lsn is 'WAL position at which this timeline began, if known';
`

/** See `TableSet.migrations` for the rules. */
export const REPLICA_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'replicas', sql: INITIAL },
]
