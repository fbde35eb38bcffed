-- Deposits in the order received. There is no unique constraint, so duplicates are visible.
create table received (seq serial primary key, account text not null, number int not null);
