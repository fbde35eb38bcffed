-- The triggers that give turns to ready items. KIND stands for the table of one kind of work, such as "job".
--
-- This file is a migration, so it must not change once it is released. It is not a part of `claim.sql`, because it
-- locks the table of items.
create or replace trigger work_inserted after insert on hf.KIND referencing new table as inserted
  for each statement execute function hf.KIND_add_turns();
create or replace trigger work_updated after update on hf.KIND
  for each row when (new.status = 'ready') execute function hf.KIND_add_turns();
-- Each shard has its own turns. Logical replication, with which a bucket moves, fires only row triggers.
create or replace trigger work_copied after insert on hf.KIND
  for each row when (new.status = 'ready') execute function hf.KIND_add_turns();
alter table hf.KIND enable always trigger work_updated, enable replica trigger work_copied;
