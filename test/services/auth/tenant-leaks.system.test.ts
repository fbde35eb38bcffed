/**
 * Tests which objects are reported as ways to other tenants' rows.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkTenancy } from '../../../src/cli/doctor/tenancy.ts'
import { inspectTenantAccess } from '../../../src/services/auth/tenant-leaks.ts'
import { engines } from '../../support/databases.ts'
import { createDatabaseWithTables } from '../../support/test-server.ts'

const OWN = `org = current_setting('holdfast.tenant')`
const protect = (table: string, condition = OWN): string => `
  alter table ${table} enable row level security; create policy own on ${table} using (${condition});`
const definer = (name: string): string =>
  `create function ${name}() returns bigint language sql security definer as 'select count(*) from public.note';`
const trigger = (name: string, table: string): string => `
  create function ${name}() returns trigger language plpgsql security definer as 'begin return new; end';
  create trigger stamp before insert on ${table} for each row execute function ${name}();`
const createRole = (name: string): string =>
  `do $$ begin create role ${name}; exception when duplicate_object or unique_violation then null; end $$;`

const SAFE = `
  ${createRole('leaks_tenant')} ${createRole('leaks_reader')} grant leaks_tenant to current_user;
  create table note (id int primary key, org text); ${protect('note')}
  create policy staff on note to leaks_reader using (${OWN});
  create policy support on note to current_user using (true);
  create table country (id int, name text);
  create view countries as select * from country;
  create view own_notes with (security_invoker) as select * from note;
  create view over_invoker as select * from own_notes;
  create view restricted_owner as select * from note;
  grant select on note to leaks_reader; alter view restricted_owner owner to leaks_reader;
  create function current_org() returns text language sql as $$select current_setting('holdfast.tenant')$$;
  create table by_function (org text); ${protect('by_function', 'org = current_org()')}
  create table by_parent (note int); ${protect('by_parent', 'note in (select id from note)')}
  create table narrowed (org text); ${protect('narrowed', 'true')}
  create policy narrow on narrowed as restrictive using (${OWN});
  create table published (org text); ${protect('published', 'true')}
  comment on policy own on published is 'holdfast:shared';
  create view totals as select count(*) from note;
  comment on view totals is 'For the home page. holdfast:shared';
  ${definer('marked')} comment on function marked is 'holdfast:shared';
  ${definer('revoked')} revoke execute on function revoked from public;
  create table log (org text) partition by list (org); ${protect('log')}
  grant select on all tables in schema public to leaks_tenant;
  create table vote (choice text); grant select, insert on vote to leaks_tenant;
  comment on table vote is 'holdfast:shared';
  ${trigger('marked_stamp', 'vote')} comment on function marked_stamp is 'holdfast:shared';
  ${trigger('unreachable_stamp', 'country')}
  ${definer('of_extension')} alter extension plpgsql add function of_extension;
  create table log_rest partition of log default;
  create view ungranted as select * from note;
  create schema other; grant usage on schema other to leaks_tenant;`

const LEAKING = `
  create view other.all_notes as select * from note;
  create view other.nested as select * from ungranted;
  create materialized view other.snapshot as select count(*) from own_notes;
  create materialized view other.computed as select revoked();
  create table other.log_a partition of log for values in ('a');
  create table other.child () inherits (note);
  create table other.forgotten (org text);
  create table other.attachment (note int references note);
  create table other.open (org text); ${protect('other.open')}
  create policy everyone on other.open for select using (true);
  create table other.owned (org text); ${protect('other.owned')}
  alter table other.owned owner to leaks_tenant;
  create foreign data wrapper remote; create server remote foreign data wrapper remote;
  create foreign table other.remote (id int) server remote;
  create table other.probe (id int);
  create rule peek as on insert to other.probe do instead select * from note;
  ${definer('other.count_notes')}
  grant select on all tables in schema other to leaks_tenant;
  grant insert on other.probe to leaks_tenant;
  comment on table other.probe is 'holdfast:shared';
  create table other.draft (author text); grant select, insert on other.draft to leaks_tenant;
  create table other.blind (org text); grant delete on other.blind to leaks_tenant;
  create view other.blind_notes as select * from note; grant update on other.blind_notes to leaks_tenant;
  create table other.unchecked (org text); ${protect('other.unchecked')}
  create policy anyone on other.unchecked for insert with check (true);
  grant insert on other.unchecked to leaks_tenant;
  ${trigger('other.stamp', 'by_function')} grant insert, truncate on by_function to leaks_tenant;
  grant select (response) on hf.inbox to public;`

for (const engine of engines) {
  test(`${engine.name}: every way to other tenants' rows is reported, and nothing else`, async (t) => {
    const database = await createDatabaseWithTables(engine, SAFE)
    t.after(() => database.close())

    assert.deepEqual(await checkTenancy(database, 'leaks_tenant'), {
      status: 'pass',
      detail: "row-level security restricts 'leaks_tenant'. All tenants share: country, vote",
    })

    await database.transaction({ timeoutMs: 60_000 }, (tx) => tx.script(LEAKING))
    const { leaks } = await inspectTenantAccess(database, 'leaks_tenant')
    assert.deepEqual(leaks.map((each) => each.replace(/ as \w+/, '')).toSorted(), [
      'foreign table other.remote cannot have row-level security',
      'function other.count_notes() is security definer, and runs',
      'function other.stamp() runs in the trigger stamp on table by_function',
      'materialized view other.computed exposes a stored result that may include every tenant',
      'materialized view other.snapshot exposes a stored result that may include every tenant',
      'partition other.log_a does not enable row-level security',
      'rule peek on table other.probe reads note',
      'table by_function can be truncated, which deletes the rows of every tenant',
      'table hf.inbox does not enable row-level security',
      'table other.attachment does not enable row-level security',
      'table other.blind does not enable row-level security',
      'table other.child does not enable row-level security',
      'table other.draft does not enable row-level security',
      'table other.forgotten does not enable row-level security',
      'table other.open has policies that do not check holdfast.tenant: everyone',
      'table other.owned does not restrict its owner',
      'table other.unchecked has policies that do not check holdfast.tenant: anyone',
      'view other.all_notes reads note',
      'view other.blind_notes reads note',
      'view other.nested reads note',
    ])
    const { status, detail } = await checkTenancy(database, 'leaks_tenant')
    assert.equal(status, 'fail')
    assert.ok(leaks.every((each) => detail.includes(each)))
  })
}
