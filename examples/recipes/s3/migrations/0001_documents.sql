-- The ID is also the name of the object.
create table documents (id uuid primary key, owner text not null, is_stored boolean not null default false);
