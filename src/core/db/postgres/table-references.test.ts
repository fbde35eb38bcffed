import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findTableReferences } from './table-references.ts'

const CASES: readonly (readonly [text: string, tables: string])[] = [
  ['insert into a (x, y) values ($1, $2) on conflict (x) do update set y = 1, z = 2', 'a'],
  ['UPDATE ONLY Shop.A set x = $1, y = 2 from "B" b, c where x is distinct from y', 'shop.a "B" c'],
  ['delete from a using b, c as d where x = $1 returning x, y', 'a b c'],
  ['merge into a using b on x = $1 when matched then update set x = 1, y = 2', 'a b'],
  ['select x, y from a join b using (x, y), c order by x, y for update of a, b', 'a b c'],
  ['select extract(epoch from at), trim(both from x), t.from, 1 as join from a t', 'a'],
  ['select * from (a left join b on x = any(array[p, q])), (select x, y from c) d', 'a b c'],
  ['select * from unnest($1::int[]) with ordinality as u(x, y), lateral f(x, y), current_date', ''],
  ['select * from (values (p, q), (r, s)) as v, rows from (f(), g())', ''],
  [
    'with "p" as (update a set x = $1), q (x) as (select 1), r as (select 1) select from p, q, r',
    'a',
  ],
  [`select 'from x' /* from y */ from a where x in (select x from b) group by x, y`, 'a b'],
]

for (const [text, tables] of CASES)
  test(text, () => assert.equal(findTableReferences(text).join(' '), tables))
