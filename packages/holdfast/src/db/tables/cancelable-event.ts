/**
 * The table of delayed events that can still be canceled (`execution/outbox/cancellation.ts`).
 */

/** Creates `hf.cancelable_event`, and the index that finds its rows in the outbox. */
export const CANCELABLE_EVENT_TABLE = `
create table hf.cancelable_event (
  id        text primary key,
  event     text not null,
  cancel_id text not null,
  due_at    timestamptz not null
);
create index cancelable_event_lookup on hf.cancelable_event (event, cancel_id);
create index cancelable_event_due on hf.cancelable_event (due_at);
create index outbox_cancelable on hf.outbox (id) where headers -> 'cancelable' is not null;
comment on table  hf.cancelable_event           is 'Delayed events that can still be canceled. A row is deleted by the cancellation, or by the relay before it sends the event';
comment on column hf.cancelable_event.id        is 'Event ID, as in hf.outbox';
comment on column hf.cancelable_event.event     is 'Name of the event in its contract';
comment on column hf.cancelable_event.cancel_id is 'ID that the application chose. Several events can share it';
comment on column hf.cancelable_event.due_at    is 'Time of delivery. Used only to purge events that have no subscriber';
`
