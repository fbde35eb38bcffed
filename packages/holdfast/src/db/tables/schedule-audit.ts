/**
 * The table that records who requested a run of a schedule.
 */

/** Creates the table. */
export const SCHEDULE_AUDIT_TABLE = `
create table hf.schedule_audit (
  at     timestamptz not null default clock_timestamp(),
  name   text not null,
  actor  text not null,
  reason text not null,
  primary key (at, name)
);
comment on table hf.schedule_audit is 'The runs that operators have requested. A new row deletes those older than 90 days';
`
