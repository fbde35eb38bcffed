create table drafts (id text primary key, size bigint, body jsonb, at timestamptz);
create function add_draft(id text) returns void language sql as 'insert into drafts (id) values (id)';
