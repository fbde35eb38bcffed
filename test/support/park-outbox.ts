/**
 * A statement that turns every event in the outbox into a dead letter. Their keys must differ.
 */
export const PARK_OUTBOX_SQL = `with taken as (delete from hf.outbox returning *)
  insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, bucket, status, error, error_code)
  select edge, '', hf.inbox_id(edge, id), id, key, payload, headers, bucket, 'parked', 'HF_HANDLER_FAILED: x',
    'HF_HANDLER_FAILED'
  from taken`
