-- What `claim.sql` needs to know about waiting events.

-- Each subscription of an edge has its own line. The key of an event is its type, which " retry" can follow.
create or replace function hf.waiting_event_line(name text, key text, priority int) returns text immutable
return name || ' ' || split_part(key, ' ', 1);

-- Only the first event of each ordering key is ever ready, so a claim has none to block.
create or replace function hf.waiting_event_is_blocked(item hf.waiting_event) returns boolean immutable
return false;

