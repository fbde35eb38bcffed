/**
 * S5: two services write to one database.
 *
 * Only the service that owns the rows should be able to change them, so that it can enforce its
 * invariants. Accounts ensures that reservations never exceed the balance, and billing withdraws
 * money under a different rule. They first share a database; then each has its own, and billing
 * calls accounts.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { buildMap } from '../../packages/dev/src/map/index.ts'
import { withPrepare } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { pglite } from '../support/databases.ts'

const Money = z.object({ id: z.string(), cents: z.int() })
const tables = (name: string) => sql({ migrations: new URL(`./support/${name}/`, import.meta.url) })

/** The accounts rule: reservations never exceed the balance. */
const RESERVE = `update account set reserved = reserved + $2
                 where id = $1 and cents - reserved >= $2 returning id`

/** The billing rule, which ignores reservations: the balance is never negative. */
const TAKE = 'update account set cents = cents - $2 where id = $1 and cents >= $2 returning id'

/** A withdrawal that follows the accounts rule. */
const TAKE_UNRESERVED = `update account set cents = cents - $2
                   where id = $1 and cents - reserved >= $2 returning id`

/** Runs `work` on one database that both services share. */
async function withSharedDatabase(work: (run: Run) => Promise<void>): Promise<void> {
  await using database = await pglite.fresh()
  const connection = await database.acquire(1_000)
  await connection.script(readFileSync('test/failures/support/credit/0001_account.sql', 'utf8'))
  await work(async (text, params = []) => (await connection.query(text, params)).rows)
  connection.release({ broken: false })
}

type Run = (text: string, params?: unknown[]) => Promise<readonly unknown[]>

test('on a shared database, two services that each follow their own rule break the invariant', async () => {
  await withSharedDatabase(async (run) => {
    assert.equal(
      (await run(RESERVE, ['a1', 80])).length,
      1,
      'the reservation passes the check in accounts',
    )
    assert.equal(
      (await run(TAKE, ['a1', 50])).length,
      1,
      'the withdrawal passes the check in billing',
    )

    assert.deepEqual(await run('select cents, reserved from account'), [
      { cents: 50, reserved: 80 },
    ])
  })
})

test('on a shared database, a column rename by one service breaks the other', async () => {
  await withSharedDatabase(async (run) => {
    await run('alter table account rename column cents to balance')

    await assert.rejects(run(TAKE, ['a1', 50]), /"cents" does not exist/)
  })
})

const accounts = contract('accounts', {
  reserve: command({
    input: Money,
    idempotencyKey: ({ id }) => `reserve ${id}`,
    refuses: { insufficientFunds: Money },
  }),
  take: command({
    input: Money,
    idempotencyKey: ({ id }) => `take ${id}`,
    refuses: { insufficientFunds: Money },
  }),
})

const accountsService = service(accounts, tables('credit'), {
  handlers: {
    reserve: async ({ tx, input, refuse }) => {
      const { rows } = await tx.query(RESERVE, [input.id, input.cents])
      return rows.length === 0 ? refuse.insufficientFunds(input) : undefined
    },
    take: async ({ tx, input, refuse }) => {
      const { rows } = await tx.query(TAKE_UNRESERVED, [input.id, input.cents])
      return rows.length === 0 ? refuse.insufficientFunds(input) : undefined
    },
  },
})

const billing = contract('billing', {
  writeDirectly: command({ input: Money, idempotencyKey: ({ id }) => id }),
  bill: command({
    input: Money,
    idempotencyKey: ({ id }) => id,
    output: z.object({ isPaid: z.boolean() }),
  }),
})

const toAccounts = edge(accounts, { only: 'all', deadline: '1s' })

function billingService(database: string) {
  return service(billing, tables(database), {
    uses: [toAccounts],
    handlers: {
      writeDirectly: async ({ tx, input }) => {
        await tx.query(TAKE, [input.id, input.cents])
      },
      bill: withPrepare(
        async ({ input, call }) => (await call.outcome(toAccounts.take, input)).kind,
        async ({ tx, input, prepared }) => {
          if (prepared === 'ok')
            await tx.query('insert into bill values ($1, $2)', [input.id, input.cents])
          return { isPaid: prepared === 'ok' }
        },
      ),
    },
  })
}

const separateSystem = system('shop', { services: [accountsService, billingService('billing')] })

test("with separate databases, a service cannot reach another's rows and the invariant holds", async () => {
  const results: unknown[] = []
  const { violations } = await simulate(separateSystem, {
    allow: {
      errors: [{ operation: 'billing.writeDirectly', error: /does not exist/ }],
      noResult: ['billing.writeDirectly'],
    },
    seeds: 1,
    faults: [],
    workload: async (world) => {
      await world.client(accounts).reserve({ id: 'a1', cents: 80 })
      const { writeDirectly, bill } = world.client(billing)
      results.push((await writeDirectly.outcome({ id: 'a1', cents: 50 })).kind)
      results.push(await bill({ id: 'a1', cents: 50 }))
    },
    finally: {
      'reservations do not exceed the balance': async ({ sql: read }) => {
        const [account] = await read('accounts')`select cents, reserved from account`
        return account?.['cents'] === 100 && account['reserved'] === 80
      },
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(results, ['failed', { isPaid: false }])
})

test('the map reports an error when two services declare the same database', () => {
  const sharedSystem = system('shop', { services: [accountsService, billingService('credit')] })
  const findErrors = (each: typeof sharedSystem): readonly string[] =>
    buildMap(each)
      .findings.filter(({ severity }) => severity === 'error')
      .map(({ code, location }) => `${code} ${location}`)

  assert.deepEqual(findErrors(sharedSystem), ['shared-database db(accounts+billing)'])
  assert.deepEqual(findErrors(separateSystem), [])
})
