/** Tests that a handler sees the errors of a worker as it would see those of one server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from 'holdfast'
import { command, contract, service, sql } from 'holdfast/services'
import { distributed } from 'holdfast/citus'
import { z } from 'zod'
import { startCitus } from '../support/citus-cluster.ts'
import { start, writeMigrations } from '../support/citus-services.ts'

const bank = contract('bank', {
  run: command({ input: z.object({ texts: z.array(z.string()) }), http: { route: 'POST /run' } }),
})
const migrations = writeMigrations(`
  create table plan (id int primary key, price int);
  create table account (tenant text, id int not null, cents int check (cents >= 0),
    plan int references plan, constraint account_2024 primary key (tenant, id));
  create table payment (tenant text, account int);
  create function fail(text) returns text language plpgsql immutable as
    $$ begin raise internal_error using message = $1; end $$;
  set local citus.multi_shard_modify_mode = 'sequential';
  select create_reference_table('plan');
  select create_distributed_table('account', 'tenant');
  select create_distributed_table('payment', 'tenant');
  alter table payment add foreign key (tenant, account) references account`)

let caught: unknown
const bankService = service(bank, distributed(sql({ migrations })), {
  authorize: { run: 'anyone' },
  handlers: {
    async run({ tx, input }) {
      for (const text of input.texts)
        await tx.query(text).catch((error: unknown) => {
          caught = error
          throw error
        })
    },
  },
})

test("a worker's error is reported as one server would report it", async (t) => {
  await using citus = await startCitus()
  await using app = await start(bankService, citus.coordinator.url)
  await app.post('/run', {
    texts: ["insert into account values ('a', 1)", "insert into payment values ('a', 1)"],
  })
  const errorOf = async (...texts: string[]) => {
    caught = undefined
    await app.post('/run', { texts })
    const error: unknown = caught
    assert.ok(isHoldfastError(error))
    return error
  }

  await t.test('a violated constraint has its name', async () => {
    const foreignKey = {
      sqlState: '23503',
      constraint: 'payment_tenant_account_fkey',
      table: 'payment',
    }
    const expected = {
      "insert into account values ('a', 1)": { sqlState: '23505', constraint: 'account_2024' },
      "insert into account values ('a', 2, -1)": {
        sqlState: '23514',
        constraint: 'account_cents_check',
        table: 'account',
      },
      "insert into account values ('a', null)": {
        sqlState: '23502',
        table: 'account',
        column: 'id',
      },
      "insert into payment values ('a', 9)": foreignKey,
      "delete from account where tenant = 'a'": foreignKey,
    }
    for (const [text, data] of Object.entries(expected))
      assert.deepEqual((await errorOf(text)).data, data, text)
  })

  await t.test('Citus says why it does not support a statement', async () => {
    const { message } = await errorOf('select count(*) from account', 'update plan set price = 1')
    assert.match(message, /cannot modify table "plan" because there was a parallel operation/)
  })

  await t.test(
    "a function's internal error is no outage, and its message stays private",
    async () => {
      const { code, message } = await errorOf("select fail('secret' || id) from account")
      assert.equal(code, 'HF_DB_STATEMENT_FAILED')
      assert.doesNotMatch(message, /secret/)
    },
  )

  await t.test('a worker that is down is named', async () => {
    const [worker] = citus.workers
    await worker?.crash()
    const { code, message } = await errorOf('select count(*) from account')
    assert.equal(code, 'HF_DB_UNREACHABLE')
    assert.match(message, new RegExp(`:${worker?.port}`))
  })
})
