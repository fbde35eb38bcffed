-- Applied events, in order. There is no unique constraint, because it would hide duplicates.
create table seen (place bigserial primary key, id text not null, key text not null, n int not null);
