-- There is no unique index, so that an event that is applied twice is counted.
create table seen (place serial, tenant text, account text, version int, payload jsonb);
