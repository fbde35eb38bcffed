/**
 * A broker between the services, honest or lying: who believes it loses events, who waits for the
 * consumer's own word does not.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  withPrepare,
  command,
  contract,
  edge,
  event,
  service,
  sql,
  system,
  type System,
  subscribe,
} from 'holdfast'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { z } from 'zod'
import { takes } from './small-system.ts'

const OPERATIONS = 30

const Deposit = z.object({ id: z.string(), cents: z.int() })
const bank = contract('bank', {
  deposit: command({ input: Deposit, idempotencyKey: ({ id }) => id }),
  deposited: event({ payload: Deposit, orderingKey: ({ id }) => id.slice(-1) }),
})

const migrations = (of: string): URL => new URL(`./${of}/migrations/`, import.meta.url)

/** A bank and an auditor, who hears of deposits by the word of the broker or of nobody but himself. */
function audited(ack: 'broker' | 'end-to-end'): System {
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
        { ack },
      ),
    ],
  })
  return system('audited', { services: [bankService, auditService] })
}

async function deposits(
  acknowledged: 'broker' | 'end-to-end',
  options: Partial<SimulateOptions>,
): Promise<SimulationResult> {
  return simulate(audited(acknowledged), {
    seeds: 6,
    workload: async (world) =>
      world.concurrently(OPERATIONS, async (index) => {
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
      }),
    finally: {
      'the auditor knows of every deposit once': async ({ sql: read }) => {
        const made = await read('bank')`select id from deposit order by id`
        assert.deepEqual(await read('audit')`select id from seen order by id`, made)
      },
    },
    ...options,
  })
}

test('B1: an honest broker loses nothing, whoever acknowledges, and whatever else goes wrong', async () => {
  for (const acknowledged of ['broker', 'end-to-end'] as const) {
    // oxlint-disable-next-line no-await-in-loop -- one simulation at a time.
    const { violations } = await deposits(acknowledged, { broker: 'reliable' })
    assert.deepEqual(violations, [])
  }
})

test('a broker that loses what it acknowledged loses events of an edge that believes it', async () => {
  const { violations, coverage } = await deposits('broker', {
    broker: 'faulty',
    faults: ['broker-loss'],
  })

  assert.ok(violations.length > 0)
  assert.equal(violations[0]?.check, 'the auditor knows of every deposit once')
  const struck = coverage.find(({ target }) => target === 'broker:bank>audit')
  assert.ok((struck?.faults['broker-loss'] ?? 0) > 0)
})

test('end to end, a broker that loses, doubles and reorders does no harm, nor with all faults', async () => {
  const { violations, faultsFired } = await deposits('end-to-end', { broker: 'faulty', seeds: 12 })

  assert.deepEqual(violations, [])
  for (const lie of ['broker-loss', 'broker-duplicate', 'broker-reorder'])
    assert.ok((faultsFired[lie] ?? 0) > 0, lie)
})

test('with a broker the same seed has the same hash', async () => {
  const [one, other] = [1, 2].map(async () => deposits('end-to-end', { broker: 'faulty', seeds: 3 }))

  assert.equal((await one)?.traceHash, (await other)?.traceHash)
})

test('who works on an event that a broker brought does not work for the caller of long ago', async () => {
  const Order = z.object({ id: z.string() })
  const keyed = { idempotencyKey: ({ id }: z.infer<typeof Order>) => id }
  const placed = event({ payload: Order, orderingKey: ({ id }) => id })
  const orders = contract('orders', { place: command({ input: Order, ...keyed }), placed })
  const payments = contract('payments', { paid: event({ payload: Order, orderingKey: ({ id }) => id }) })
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
              // A bank that takes its time, but less than the client would have.
              async () => takes(4_000),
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
