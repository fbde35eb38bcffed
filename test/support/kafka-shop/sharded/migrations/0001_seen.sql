create table seen (id uuid default gen_random_uuid(), key text, n int not null, place timestamptz default clock_timestamp(), primary key (key, id));
