-- The routes use no table of their own.
select 1;
