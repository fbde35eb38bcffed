-- Double-entry bookkeeping: a transaction commits only if each order's entries sum to zero.
-- A sale moves money from sales to receivable, and its settlement from receivable to cash.
create table entries (
  order_id uuid    not null,
  kind     text    not null check (kind in ('sale', 'settlement')),
  account  text    not null check (account in ('cash', 'receivable', 'sales')),
  cents    integer not null check (cents <> 0),
  primary key (order_id, kind, account)
);

create index entries_account on entries (account) include (cents);

create function entries_balance() returns trigger language plpgsql as $$
begin
  if (select sum(cents) from entries where order_id = new.order_id) <> 0 then
    raise exception 'the entries of order % do not sum to zero', new.order_id
      using errcode = 'check_violation';
  end if;
  return null;
end
$$;

create constraint trigger entries_balance after insert or update on entries
  deferrable initially deferred
  for each row execute function entries_balance();
