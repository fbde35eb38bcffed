/** Citus forwards only SET LOCAL, only if it is asked to, and logs in to its workers as the current role. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { Client } from 'pg'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { byTenantKey, Member, start, writeMigrations } from '../support/citus-services.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

const Statements = z.object({ texts: z.array(z.string()) })
const bank = contract(
  'bank',
  {
    run: command({ input: Statements, output: z.unknown(), http: { route: 'POST /run' } }),
    list: query({ input: z.object({}), output: z.unknown(), http: { route: 'POST /list' } }),
  },
  { principal: Member },
)

const migrations = writeMigrations(
  `create role bank_tenant nologin;
   grant usage on schema bank to bank_tenant;
   create table note (tenant text default current_setting('holdfast.tenant'), id text, n int default 0);
   insert into note values ('acme', 'n1'), ('other', 'n2');
   alter table note enable row level security;
   create policy tenant on note using (tenant = current_setting('holdfast.tenant', true));
   grant select, insert, update, delete on note to bank_tenant;
   select create_distributed_table('note', 'tenant')`,
)

let attempts = 0
const bankService = service(bank, distributed(sql({ migrations })), {
  authenticate: byTenantKey,
  authorize: { run: 'authenticated', list: 'authenticated' },
  tenancy: { role: 'bank_tenant' },
  handlers: {
    /** Returns the rows of the last statement. The error of one that ends in `-- fails` is ignored. */
    async run({ tx, input }) {
      attempts += 1
      let rows: unknown
      for (const text of input.texts) {
        const result = tx.query(text)
        rows = (await (text.endsWith('-- fails') ? result.catch(() => undefined) : result))?.rows
      }
      return rows
    },
    list: async ({ tx }) => (await tx.query('select id from note order by id')).rows,
  },
})

const UPDATE = "update bank.note set n = n + 1 where tenant = 't1' and id = 'own'"

test('the tenant, the timeouts and conflicts cross between the servers', async (t) => {
  await using citus = await startCitus()
  const { url } = citus.coordinator

  await t.test('a tenant role that cannot log in to the workers is refused', async () => {
    await assert.rejects(start(bankService, url), { message: /'bank_tenant', which has NOLOGIN/ })
  })

  await citus.query('alter role bank_tenant login')
  await using app = await start(bankService, url)
  const run = (tenant: string, ...texts: string[]) => app.post('/run', { texts }, tenant)

  await t.test("a handler finds its tenant's rows and no others", async () => {
    assert.deepEqual((await app.post('/list', {}, 'other')).body, [{ id: 'n2' }])
    assert.deepEqual((await run('acme', 'delete from note returning id')).body, [{ id: 'n1' }])
    const foreign = await run('acme', "insert into note values ('other', 'n3')")
    assert.equal(foreign.error, 'HF_DB_STATEMENT_FAILED none')
  })

  await t.test('a thousand tenants share the connections', async () => {
    const names = Array.from({ length: 1_000 }, (_, index) => `t${index}`)
    names.push("o'brien\\", 'ünï😀', "'; reset all; --")
    const check = async (): Promise<void> => {
      for (let name = names.pop(); name !== undefined; name = names.pop()) {
        const insert = "insert into note (id) values ('own')"
        const { body } = await run(name, insert, "select tenant from note where id = 'own'")
        assert.deepEqual(body, [{ tenant: name }])
      }
    }
    await Promise.all([check(), check(), check(), check()])
  })

  await t.test('neither a rollback nor a setting of the handler loses the tenant', async () => {
    const count = "select count(*)::int from note where tenant in ('t1', 't2')"
    for (const before of [
      ['savepoint a', count, 'select 1 / 0 -- fails', 'rollback to a'],
      [count, "set local holdfast.tenant = ''"],
    ])
      assert.deepEqual((await run('t1', ...before, count)).body, [{ count: 1 }])
  })

  await t.test('set_config is refused, because the workers would not get its value', async () => {
    const { error } = await run('t1', "select set_config('app.user', 'ada', true)")
    assert.equal(error, 'HF_DB_STATEMENT_FAILED none')
  })

  const other = new Client({ connectionString: url })
  await other.connect()
  await using cleanup = new AsyncDisposableStack()
  cleanup.defer(() => other.end())

  await t.test('a wait for a lock on a worker ends at the lock timeout', async () => {
    await other.query('begin')
    await other.query(UPDATE)
    const { error } = await run('t1', UPDATE)
    await other.query('rollback')
    assert.equal(error, 'HF_DB_LOCK_TIMEOUT none')
  })

  await t.test("a worker's conflict at the commit is retried", async () => {
    const shard =
      "select 'bank.note_' || get_shard_id_for_distribution_column('note', 't1') as name"
    const [{ name = '' } = {}] = await citus.query<{ name?: string }>(shard)
    const failOnce = `
      set citus.enable_ddl_propagation = off; set citus.enable_manual_changes_to_shards = on;
      create sequence conflicts;
      create function conflict() returns trigger language plpgsql security definer as $$ begin
        if nextval('public.conflicts') = 1 then raise serialization_failure; end if;
        return null;
      end $$;
      create constraint trigger conflict after update on ${name} initially deferred
        for each row execute function conflict()`
    // Only one worker has the shard.
    await Promise.any(citus.workers.map((worker) => queryOnce(worker.url, failOnce)))
    attempts = 0

    assert.deepEqual((await run('t1', `${UPDATE} returning n`)).body, [{ n: 1 }])
    assert.equal(attempts, 2)
  })
})
