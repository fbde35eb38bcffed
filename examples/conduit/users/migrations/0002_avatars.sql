-- Each picture gets a new ID, so that browsers can cache it.
create table avatars (
  user_id uuid primary key references users,
  id uuid not null unique,
  content_type text not null,
  bytes bytea not null
);
