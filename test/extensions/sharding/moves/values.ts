/**
 * A table with values that a careless copy changes.
 */
import assert from 'node:assert/strict'
import { type ExtraTables, MoveRig, SKIP_FENCE } from './rig.ts'

/** `notes` is partitioned, and has a trigger that must not fire for a moved row. */
export const VALUE_TABLES: ExtraTables = {
  tables: ['samples', 'notes'],
  sql: `
    create type mood as enum ('calm', 'tense');
    create table samples (
      owner text, id serial, dropped int, plain json, "Binary JSON" jsonb, bytes bytea, matrix int[], words text[],
      amount numeric, ratio float8, at timestamptz, local timestamp, daytime timetz, span interval,
      padded char(5), mood mood, during tstzrange, large text, touched int not null default 0,
      size int generated always as (length(large)) stored, primary key (owner, id));
    alter table samples drop dropped;
    create table notes (owner text, year int, text text, primary key (owner, year)) partition by range (year);
    create table notes_old partition of notes for values from (minvalue) to (2000);
    create table notes_new partition of notes default;
    create function shout() returns trigger language plpgsql as $$
      begin
        if tg_op = 'DELETE' then raise exception 'notes are permanent'; end if;
        new.text := new.text || '!';
        return new;
      end $$;
    create trigger shout before insert or delete on notes for each row execute function shout();`,
}

/** Inserts the values for an owner on shard a. */
export async function insertValues(rig: MoveRig, owner: string): Promise<void> {
  await rig.script(
    'a',
    String.raw`
    ${SKIP_FENCE};
    insert into samples (owner, plain, "Binary JSON", bytes, matrix, words, amount, ratio, at, local, daytime, span, padded, mood, during, large)
    values ('${owner}', 'null', 'null', '\x00ff5c27', '[0:1][2:3]={{1,null},{3,4}}', array['', 'NULL', null, 'a,"b"\ ü'],
        1.500, 0.1::float8 + 0.2, '2024-03-31 02:30:00.123456+05:45', '0044-03-15 12:00 BC', '01:02:03+13', '-1 mon +2 days -00:00:00.000001',
        'ab', 'tense', '[2020-01-01 00:00+00,infinity)', (select string_agg(md5(n::text), '') from generate_series(1, 40000) as n)),
      ('${owner}', '{ "b":1,  "a":1e2, "a":"\u0000" }', '{"n": 1.10}', '', '{}', null, 'NaN', '-0', '-infinity', null, null, null, '', null, 'empty', E'(,)"\n'),
      ('${owner}', null, null, null, null, null, 123456789012345678901234567890.000000000000000000001, 5e-324, null, null, null, null, null, null, null, '');
    insert into notes values ('${owner}', 1999, 'old'), ('${owner}', 2024, 'new')`,
  )
}

/** Returns the binary form of an owner's rows, which no setting affects. The mover does not use it. */
export async function readValues(rig: MoveRig, shard: string, owner: string): Promise<unknown[]> {
  const hashes = await rig.column(
    shard,
    `select md5(record_send(row(id, plain, "Binary JSON", bytes, matrix, words, amount, ratio, at, local, daytime,
       span, padded, mood::text, during, large, touched, size))) from samples where owner = $1
     union all select year || text from notes where owner = $1 order by 1`,
    [owner],
  )
  assert.ok(hashes.length === 0 || hashes.length === 5)
  return hashes
}
