create table balance (account text primary key, cents int not null);
create table note (account text primary key, balance int);
create view rich as select * from balance where cents > 0;
create function count_rich() returns int language plpgsql as $$
begin
  return (select count(*) from rich);
end $$;
