-- The tables have no foreign keys, because the events of two services arrive in any order.
create table follows (
  follower_id uuid not null,
  author_id uuid not null,
  primary key (follower_id, author_id)
);

create table entries (
  article_id integer primary key,
  author_id uuid not null
);
create index on entries (author_id, article_id);
