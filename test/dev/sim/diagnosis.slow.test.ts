/**
 * Tests that an explanation names the cause and nothing else. `npm run test:extended -- injected-bugs` has many more cases.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { explain, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { noRows, noServices, statementScenario } from '../../support/sim-statements.ts'

const Order = z.object({ id: z.string() })
const shop = contract('shop', { buy: command({ input: Order, idempotencyKey: ({ id }) => id }) })
const till = contract('till', {
  quote: query({ input: Order, output: z.object({ cents: z.int() }) }),
  charge: command({ input: Order, idempotencyKey: 'from-caller' }),
})
const toTill = edge(till, { only: 'all', deadline: '1s' })
const database = sql({ migrations: new URL('./audit/migrations/', import.meta.url) })

let charges = 0

const store = system('store', {
  services: [
    service(shop, database, {
      uses: [toTill],
      handlers: {
        buy: withPrepare(
          async ({ input, call }) => {
            await call(toTill.quote, input)
            await call(toTill.charge, input, { idempotencyKey: randomUUID() })
          },
          async ({ tx, input }) =>
            void (await tx.query('insert into seen (id, cents) values ($1, 1)', [input.id])),
        ),
      },
    }),
    service(till, database, {
      handlers: {
        quote: async ({ tx }) => ({ cents: (await tx.query('select from seen')).rowCount }),
        charge: async ({ tx }) => {
          charges += 1
          await tx.query('insert into seen (id, cents) values (gen_random_uuid(), 1)')
        },
      },
    }),
  ],
})

const workload: SimulateOptions['workload'] = (w) => {
  charges = 0
  return w.retryUntilResolved(() => w.client(shop).buy.outcome({ id: 'a' }))
}

async function findCause(target: System, options: SimulateOptions): Promise<string> {
  const [violation] = (await simulate(target, options)).violations
  assert.ok(violation !== undefined)
  return (await explain(target, options, violation))?.summary[2] ?? assert.fail()
}

test('a call under two keys is named with its line, and the query that was repeated with it is not', async () => {
  const cause = await findCause(store, {
    seeds: 1,
    plan: ['duplicate:client>shop#0'],
    workload,
    finally: {
      'there is one charge': async (check) =>
        (await check.sql('till')`select from seen`).length === 1,
    },
  })

  assert.match(
    cause,
    /shop>till: .*POST \/till\/charge request twice, under different idempotency keys.*sent by shop\.buy \(sim\/diagnosis\.slow\.test\.ts:\d+\)/,
  )
})

test('a repeated write is not blamed if the check read other data', async () => {
  const cause = await findCause(store, {
    seeds: 1,
    plan: ['duplicate:client>shop#0'],
    workload,
    finally: {
      'each order has one charge': async (check) =>
        (await check.sql('shop')`select from seen`).length === charges,
    },
  })

  assert.match(cause, /^The trace does not show a single cause/)
})

test('without evidence, no place is named', async () => {
  const cause = await findCause(store, {
    seeds: 1,
    faults: [],
    workload,
    finally: { 'it is never true': () => false },
  })

  assert.match(cause, /^The trace does not show a single cause/)
})

test('a check and a write outside any transaction are named as a race', async (t) => {
  const schema = 'create table coupon (remaining int); insert into coupon values (1)'
  const redeem = [
    'select remaining from coupon',
    100,
    'update coupon set remaining = remaining - 1 where $1::int > 0',
  ]
  const scenario = await statementScenario(t, schema, 2, () => redeem)

  const cause = await findCause(noServices, {
    ...scenario,
    seeds: 1,
    finally: { 'none is overdrawn': noRows('select from coupon where remaining < 0') },
  })

  assert.match(
    cause,
    /it ran `select remaining from coupon` \(.*\) before another run of it committed `update coupon/,
  )
})
