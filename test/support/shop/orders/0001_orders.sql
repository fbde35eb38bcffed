create table orders (id text primary key, note text not null default 'see hf.outbox');
