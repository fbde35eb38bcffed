-- What `claim.sql` needs to know about waiting events.

drop function if exists hf.waiting_event_line;

-- Each subscription of an edge has its own line. The key of an event is its type, which " retry" can follow.
create function hf.waiting_event_line(item hf.waiting_event) returns text immutable
return item.name || ' ' || split_part(item.key, ' ', 1);

-- Only the first event of each ordering key is ever ready, so none of the ready ones waits for another.
create or replace function hf.waiting_event_is_blocked(item hf.waiting_event) returns boolean immutable
return false;

create or replace function hf.waiting_event_must_wait(item hf.waiting_event) returns boolean immutable
return false;

create or replace function hf.waiting_event_payload_bytes(item hf.waiting_event) returns int stable
return BYTES_OF(item.payload) + BYTES_OF(item.headers) + BYTES_OF(item.ordering_key) + BYTES_OF(item.error);
