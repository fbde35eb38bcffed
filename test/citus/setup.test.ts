/** Tests what a start and `holdfast doctor` say about a cluster, with the roles that the guide creates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, service, sql, system } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { diagnose } from '../../src/cli/doctor/doctor.ts'
import { type CitusNode, startCitus } from '../support/citus-cluster.ts'
import { byTenantKey, Member, start, writeMigrations } from '../support/citus-services.ts'
import { queryOnce } from '../support/postgres-cluster.ts'

const bank = contract(
  'bank',
  {
    pay: command({
      input: z.object({ id: z.string() }),
      idempotencyKey: ({ id }) => id,
      idempotencyScope: 'principal',
      http: { route: 'POST /pay' },
    }),
  },
  { principal: Member },
)
const migrations = writeMigrations(`
  create table payment (tenant text, id text);
  alter table payment enable row level security;
  create policy tenant on payment using (tenant = current_setting('holdfast.tenant'));
  grant usage on schema bank to bank_tenant;
  grant select, insert on payment to bank_tenant;
  select create_distributed_table('payment', 'tenant')`)
const bankService = service(bank, distributed(sql({ migrations })), {
  authenticate: byTenantKey,
  authorize: { pay: 'authenticated' },
  tenancy: { role: 'bank_tenant' },
  handlers: {
    pay: ({ tx, input }) => tx.defer("insert into payment values ('acme', $1)", [input.id]),
  },
})

function alterTenantRole(worker: CitusNode, change: string): Promise<unknown> {
  const text = `set citus.enable_ddl_propagation = off; alter role bank_tenant ${change}`
  return queryOnce(worker.url, text)
}

test('a cluster is set up for a role without special privileges', async (t) => {
  await using citus = await startCitus({ settings: 'fsync = off\ncitus.recover_2pc_interval = 2s' })
  const [first, second] = citus.workers
  assert.ok(first !== undefined && second !== undefined)
  for (const text of [
    'create role bank_service login',
    'create role bank_tenant login',
    'grant bank_tenant to bank_service',
    'create schema bank authorization bank_service',
    'create schema hf_bank authorization bank_service',
  ])
    await citus.query(text)
  const url = citus.coordinator.url.replace('postgres@', 'bank_service@')
  const doctor = async (): Promise<string> => {
    const shop = system('shop', { services: [bankService] })
    const results = await diagnose(shop, { DATABASE_URL: url })
    const failed = results.filter(({ status }) => status === 'fail')
    const wanted = results.filter((each) => each.check === 'citus' || failed.includes(each))
    return wanted.map(({ check, status, detail }) => `${check} ${status}: ${detail}`).join('\n')
  }

  await t.test('a start names the missing grant', async () => {
    await assert.rejects(start(bankService, url), {
      code: 'HF_CONFIG_INVALID',
      fix: /grant execute on function recover_prepared_transactions\(\) to bank_service/,
    })
  })

  await t.test("a start refuses a worker's address", async () => {
    const environment = { DATABASE_URL_BANK: first.url }
    await assert.rejects(start(bankService, first.url, { environment }), {
      message: /a Citus worker/,
    })
  })

  await t.test('a start refuses a setting with which a SELECT would lose its tenant', async () => {
    const unsafe = `${url}?options=-ccitus.select_opens_transaction_block%3Doff`
    await assert.rejects(start(bankService, unsafe), { message: /select_opens_transaction_block/ })
  })

  await t.test("a start refuses a setting that would distribute Holdfast's schema", async () => {
    const unsafe = `${url}?options=-ccitus.enable_schema_based_sharding%3Don`
    await assert.rejects(start(bankService, unsafe), { message: /enable_schema_based_sharding/ })
  })

  await citus.query('grant execute on function recover_prepared_transactions() to bank_service')
  await using app = await start(bankService, url)

  await t.test('a healthy cluster passes', async () => {
    assert.match(await doctor(), /^citus pass: [^\n]*$/)
  })

  await t.test("a lost commit of the tenant role is left to Citus's own recovery", async () => {
    const fault = citus.inject({ at: /COMMIT PREPARED/, loses: 'request' })
    assert.equal((await app.post('/pay', { id: 'p1' })).error, 'HF_DB_COMMIT_UNKNOWN unknown')
    await fault
    for (let attempt = 1; (await app.post('/pay', { id: 'p1' })).error !== undefined; attempt += 1)
      assert.ok(attempt < 10)
    assert.equal((await citus.query('select id from payment')).length, 1)
  })

  await t.test('doctor reports a worker that is down, and the service still starts', async () => {
    await second.crash()
    assert.match(await doctor(), new RegExp(`^citus fail: .*:${second.port} cannot be reached`))
    await using other = await start(bankService, url)
    await second.start()
    assert.equal((await other.post('/pay', { id: 'p3' })).error, undefined)
    assert.equal((await app.post('/pay', { id: 'p2' })).error, undefined)
  })

  await t.test('doctor names a worker that hangs', async () => {
    const pids = await queryOnce<{ pid: number }>(
      second.url,
      'select pid from pg_stat_activity where pid <> pg_backend_pid()',
    )
    const all = [await second.readPid(), ...pids.map(({ pid }) => pid)]
    assert.equal((await app.post('/pay', { id: 'p4' })).error, undefined)
    for (const pid of all) process.kill(pid, 'SIGSTOP')
    try {
      assert.equal((await app.post('/pay', { id: 'p4' })).error, 'HF_DB_UNREACHABLE none')
      assert.match(
        await doctor(),
        new RegExp(`^citus fail: [^;]*:${second.port} cannot be reached[^;]*$`),
      )
    } finally {
      for (const pid of all) process.kill(pid, 'SIGCONT')
    }
  })

  await t.test('doctor reports a tenant role that differs on a worker', async () => {
    await alterTenantRole(first, 'nologin')
    assert.match(await doctor(), /cannot be reached as bank_tenant/)
    await alterTenantRole(first, 'login bypassrls')
    assert.match(await doctor(), /exempts the tenant role bank_tenant/)
    await alterTenantRole(first, 'nobypassrls')
  })

  await t.test("doctor reports a worker's settings and an old prepared transaction", async () => {
    await queryOnce(first.url, 'alter system set max_prepared_transactions = 5')
    await queryOnce(first.url, 'alter system set wal_level = replica')
    await first.crash()
    await first.start()
    await queryOnce(first.url, "begin; prepare transaction 'forgotten'")
    assert.match(await doctor(), /allows 5 prepared transactions[^;]*; [^;]* blocking writes[^;]*$/)
    await queryOnce(first.url, 'select pg_sleep(10)')
    assert.match(await doctor(), /has 1 transaction\(s\) that were prepared over 10 seconds ago/)
  })

  await t.test("a start refuses one of Holdfast's tables in Citus's hands", async () => {
    await citus.query("select citus_add_local_table_to_metadata('hf_bank.audit')")
    await assert.rejects(start(bankService, url), { message: /Citus table.*hf_bank\.audit/ })
  })
})
