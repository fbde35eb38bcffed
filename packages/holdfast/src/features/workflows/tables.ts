/**
 * The tables of workflows. A run itself is a row of `hf.job`.
 */
import { BUCKET_COLUMN, type Migration } from '../../db/index.ts'

// This migration is released. A backslash continues a long line without changing its text.
const INITIAL = `
create table hf.workflow_step (
  run   uuid not null,
  name  text collate "C" not null,
  entry json not null,
  ${BUCKET_COLUMN},
  primary key (run, name)
);
comment on table  hf.workflow_step     is \
'The entries of a journal that have left hf.job.checkpoint. Short runs have none';
comment on column hf.workflow_step.run is 'The id of the run in hf.job';

create table hf.workflow_event (
  run         uuid not null,
  number      int not null,
  type        text not null,
  version     int not null,
  payload     text not null,
  received_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  primary key (run, number)
);
comment on table hf.workflow_event is 'The events that no wait has taken';

create table hf.workflow_output (
  run        uuid not null,
  number     int not null,
  step       text not null,
  data       text not null,
  written_at timestamptz not null default clock_timestamp(),
  ${BUCKET_COLUMN},
  primary key (run, number)
);
comment on table hf.workflow_output is \
'The chunks that steps have written to the output stream of a run in its current cycle';

create table hf.workflow_release (
  hash       text primary key,
  workflows  text[] not null,
  started_at timestamptz not null default clock_timestamp()
);
comment on table hf.workflow_release is 'The latest releases that have started. They can always start again';
`

/** See `Feature.migrations` for the rules. */
export const WORKFLOW_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'workflows', sql: INITIAL },
]
