create table parcel (id text primary key, member text, paid boolean not null default false);
