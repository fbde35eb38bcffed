create table seen (
  arrival serial primary key,
  account text not null,
  version int  not null
);
