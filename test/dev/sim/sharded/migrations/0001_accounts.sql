create table accounts (
  account text primary key,
  cents   int  not null,
  version int  not null
);

-- It has no unique ID, so an effect that is applied twice shows as two rows.
create table entries (
  account text not null references accounts,
  version int  not null,
  what    text not null,
  primary key (account, version)
);
