create table endpoints (
  id uuid primary key,
  owner text not null references "user",
  url text not null,
  secret text not null
);
create index on endpoints (owner);

create table messages (id uuid primary key, owner text not null references "user", body text not null);

create table deliveries (
  message_id uuid references messages,
  endpoint_id uuid references endpoints,
  job_id uuid not null,
  primary key (message_id, endpoint_id)
);
