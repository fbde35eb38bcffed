-- A layer only calls other services and stores nothing.
select 1;
