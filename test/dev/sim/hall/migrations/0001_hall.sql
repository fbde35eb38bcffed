create table booking (seat int, guest text);

-- The same rule enforced by a trigger, which has the same race.
create table guarded (seat int, guest text);
create function if_free() returns trigger language plpgsql as $$
  begin
    if exists (select from guarded where seat = new.seat) then return null; end if;
    perform pg_notify('hall', new.guest);
    return new;
  end $$;
create trigger if_free before insert on guarded for each row execute function if_free();
