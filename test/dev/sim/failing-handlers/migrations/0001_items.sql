create table items (id int primary key, unique_id int unique deferrable initially deferred);
