create table users (
  id uuid primary key,
  username text not null unique,
  email text not null unique,
  password_hash text not null,
  bio text,
  image text
);

create table follows (
  follower_id uuid not null references users,
  author_id uuid not null references users,
  primary key (follower_id, author_id)
);
