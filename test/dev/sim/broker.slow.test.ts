/**
 * Tests event delivery through a reliable or faulty broker. A faulty broker loses events unless the
 * edge bypasses it with `transport: 'http'`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPrepare, event, subscribe, type SubscriptionOptions } from 'holdfast'
import { command, contract, edge, service, sql, system, type System } from 'holdfast/services'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel, isFull } from '../../support/level.ts'
import { assertProtected, findFailure } from '../../support/seeds.ts'
import { sleep } from './small-system.ts'

const OPERATIONS = 30

const Deposit = z.object({ id: z.string(), cents: z.int() })
const bank = contract('bank', {
  deposit: command({ input: Deposit, idempotencyKey: ({ id }) => id }),
  deposited: event({ payload: Deposit, orderingKey: ({ id }) => id.slice(-1) }),
})

const migrations = (of: string): URL => new URL(`./${of}/migrations/`, import.meta.url)

/** Builds a bank and an audit service that subscribes to deposits. */
function createAuditedSystem(subscription: SubscriptionOptions): System {
  const bankService = service(bank, sql({ migrations: migrations('bank') }), {
    handlers: {
      deposit: async ({ tx, input, emit }) => {
        await tx.query('insert into deposit (id, cents) values ($1, $2)', [input.id, input.cents])
        emit.deposited(input)
      },
    },
  })
  const auditService = service(contract('audit', {}), sql({ migrations: migrations('audit') }), {
    handlers: {},
    subscriptions: [
      subscribe(
        bank.deposited,
        async ({ tx, event: { id, cents } }) => {
          await tx.query('insert into seen (id, cents) values ($1, $2)', [id, cents])
        },
        subscription,
      ),
    ],
  })
  return system('audited', { services: [bankService, auditService] })
}

async function runDeposits(
  subscription: SubscriptionOptions,
  options: Partial<SimulateOptions>,
): Promise<SimulationResult> {
  return simulate(createAuditedSystem(subscription), {
    workload: async (world) =>
      world.concurrently(OPERATIONS, async (index) => {
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
      }),
    finally: {
      'every deposit is audited once': async ({ sql: read }) => {
        const made = await read('bank')`select id from deposit order by id`
        assert.deepEqual(await read('audit')`select id from seen order by id`, made)
      },
    },
    ...options,
  })
}

test('reliable-broker-keeps-messages: a reliable broker loses no events under any fault', async () => {
  const result = await runDeposits({}, { broker: 'reliable', seeds: byLevel({ push: 2, full: 8 }) })

  assertProtected(result, ['crash', 'response-loss'])
})

test('an edge that relies on broker acknowledgements loses the events that a faulty broker drops', async () => {
  const { violations, coverage } = await findFailure({ recorded: 2, searchUpTo: 6 }, (seeds) =>
    runDeposits({}, { seeds, broker: 'faulty', faults: ['broker-loss'] }),
  )

  assert.equal(violations[0]?.check, 'every deposit is audited once')
  const brokerCoverage = coverage.find(({ target }) => target === 'broker:bank>audit')
  assert.ok((brokerCoverage?.faults['broker-loss'] ?? 0) > 0)
})

test("with `transport: 'http'`, a faulty broker loses no events", async () => {
  const { violations } = await runDeposits(
    { transport: 'http' },
    { seeds: byLevel({ push: [2], full: 6 }), broker: 'faulty', faults: ['broker-loss'] },
  )

  assert.deepEqual(violations, [])
})

test('a broker that duplicates and reorders messages does not repeat an effect', async () => {
  const faults = ['broker-duplicate', 'broker-reorder'] as const
  const result = await runDeposits(
    {},
    { seeds: byLevel({ push: 2, full: 12 }), broker: 'faulty', faults },
  )

  assertProtected(result, faults)
})

if (isFull)
  test('with a broker the same seed has the same hash', async () => {
    const [one, other] = [1, 2].map(async () => runDeposits({}, { broker: 'faulty', seeds: 3 }))

    assert.equal((await one)?.traceHash, (await other)?.traceHash)
  })

test('a handler of an event from a broker does not inherit the context of the original request', async () => {
  const Order = z.object({ id: z.string() })
  const keyed = { idempotencyKey: ({ id }: z.infer<typeof Order>) => id }
  const placed = event({ payload: Order, orderingKey: ({ id }) => id })
  const orders = contract('orders', { place: command({ input: Order, ...keyed }), placed })
  const payments = contract('payments', {
    paid: event({ payload: Order, orderingKey: ({ id }) => id }),
  })
  const shipping = contract('shipping', { ship: command({ input: Order, ...keyed }) })
  const shipped = edge(shipping, { deadline: '3s' })
  const database = sql({ migrations: migrations('audit') })
  const shop = system('shop', {
    services: [
      service(orders, database, {
        uses: [shipped],
        handlers: { place: ({ input, emit }) => emit.placed(input) },
        subscriptions: [
          subscribe(
            payments.paid,
            withPrepare(
              async ({ event: paid, call }) => call(shipped.ship, paid),
              () => {},
            ),
          ),
        ],
      }),
      service(payments, database, {
        handlers: {},
        subscriptions: [
          subscribe(
            orders.placed,
            withPrepare(
              // Slow, but within the deadline of the original client.
              async () => sleep(4_000),
              ({ event: order, emit }) => emit.paid(order),
            ),
          ),
        ],
      }),
      service(shipping, database, { handlers: { ship: () => {} } }),
    ],
  })

  const { violations } = await simulate(shop, {
    seeds: 1,
    faults: [],
    broker: 'reliable',
    workload: async (world) => world.client(orders).place({ id: 'o1' }),
  })

  assert.deepEqual(violations, [])
})
