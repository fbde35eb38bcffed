/**
 * The table that holds the progress of each schedule.
 */
import type { Migration } from '../../db/index.ts'

const INITIAL = `
create table hf.schedule (
  name          text primary key,
  cron          text not null,
  time_zone     text not null,
  slot_at       timestamptz not null,
  is_manual     boolean not null,
  next_at       timestamptz not null,
  attempts      int not null,
  crashes       int not null,
  claim         text,
  last_slot_at  timestamptz,
  last_error    text,
  challenged_at timestamptz
) with (fillfactor = 50);
comment on table  hf.schedule               is 'Progress of each schedule. A run updates its row in the handler''s transaction';
comment on column hf.schedule.cron          is 'Cron expression in effect. Only instances that declare it and time_zone run the schedule';
comment on column hf.schedule.slot_at       is 'Oldest slot that has neither committed nor been skipped';
comment on column hf.schedule.is_manual     is 'True if an operator requested the run of slot_at';
comment on column hf.schedule.next_at       is 'Time of the next attempt: the slot, the end of a backoff, or the expiry of the claim';
comment on column hf.schedule.attempts      is 'Number of attempts that were started for slot_at';
comment on column hf.schedule.crashes       is 'Number of attempts in a row whose claim expired';
comment on column hf.schedule.claim         is 'Random token of the attempt in progress. No other attempt can commit';
comment on column hf.schedule.last_slot_at  is 'Most recent slot that committed';
comment on column hf.schedule.last_error    is 'Error of the most recent failed attempt. Cleared when a run commits';
comment on column hf.schedule.challenged_at is 'When an instance with another expression or zone asked to replace them. Cleared by instances that still declare them';
`

const CONTROLS = `
alter table hf.schedule add column is_paused boolean not null default false, add column backfill jsonb;
comment on column hf.schedule.is_paused is 'True if an operator has paused the schedule. No attempt starts';
comment on column hf.schedule.backfill  is 'Set while slot_at belongs to a backfill: its last slot, and the time of the request';
`

/** See `Feature.migrations` for the rules. */
export const SCHEDULE_MIGRATIONS: readonly Migration[] = [
  { number: 1, name: 'schedules', sql: INITIAL },
  { number: 2, name: 'pause_and_backfill', sql: CONTROLS },
]
