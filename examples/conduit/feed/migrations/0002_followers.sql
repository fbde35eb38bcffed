create index on follows (author_id, follower_id);
