/**
 * V2: log lines cannot be correlated.
 *
 * Ten orders run at once, and one fails in the database of another service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { type Logger, type LogRecord, withPrepare } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const database = sql({ migrations: new URL('../dev/sim/bank/migrations/', import.meta.url) })
const Order = z.object({ n: z.int(), item: z.string(), password: z.string() })
const stock = contract('stock', { take: command({ input: Order, idempotencyKey: 'from-caller' }) })
const orders = contract('orders', {
  place: command({ input: Order, idempotencyKey: 'from-caller' }),
})
const toStock = edge(stock, { only: 'all', deadline: '2s' })

type Write = (log: Logger, message: string, fields: object) => void

async function placeOrders(write: Write): Promise<readonly LogRecord[]> {
  const ordersService = service(orders, database, {
    uses: [toStock],
    handlers: {
      place: withPrepare(
        async ({ input, call, log }) => {
          write(log, 'placing', { n: input.n, order: input })
          await call.outcome(toStock.take, input)
        },
        () => {},
      ),
    },
  })
  const stockService = service(stock, database, {
    handlers: {
      take: async ({ tx, input, log }) => {
        await tx.query('select $1::text::int', [input.item]).catch((error: unknown) => {
          write(log, 'no such item', { error })
          throw error
        })
      },
    },
  })
  const records: LogRecord[] = []
  await simulate(system('shop', { services: [ordersService, stockService] }), {
    seeds: 1,
    faults: [],
    allow: { errors: [{ operation: 'stock.take', error: /./ }] },
    onLog: (record) => records.push(record),
    workload: async (w) =>
      w.concurrently(10, async (n) => {
        const item = n === 7 ? 'ada@example.com' : String(n)
        await w.client(orders).place({ n, item, password: 'hunter2' })
      }),
  })
  return records
}

test('with a plain logger, nothing ties the failure to its order, and secrets leak', async () => {
  const lines: string[] = []

  await placeOrders((_log, message, fields) =>
    lines.push(`${message} ${inspect(fields, { depth: 5 })}`),
  )

  const failure = lines.find((line) => line.startsWith('no such item')) ?? assert.fail()
  assert.doesNotMatch(failure, /[0-9a-f]{32}|n: 7/)
  assert.match(failure, /ada@example\.com/)
  assert.equal(lines.filter((line) => /^placing.*hunter2/s.test(line)).length, 10)
})

test('with log, the trace ID leads from the failure to its order, and nothing leaks', async () => {
  const records = await placeOrders((log, message, fields) => log.info(message, fields))

  const failure = records.find(({ message }) => message === 'no such item') ?? assert.fail()
  const related = records.filter(({ traceId }) => traceId === failure.traceId)
  assert.deepEqual(
    related.filter(({ message }) => message === 'placing').map(({ fields }) => fields['n']),
    [7],
  )
  const reported = related.find(({ message }) => message === 'operation failed') ?? assert.fail()
  for (const { service: name, operation, caller, spanId } of [failure, reported])
    assert.deepEqual(
      [name, operation, caller, spanId],
      ['stock', 'stock.take', 'orders', failure.spanId],
    )
  assert.match(JSON.stringify(reported.fields), /22P02/)
  assert.doesNotMatch(JSON.stringify(records), /hunter2/)
  const fromStock = records.filter(({ service: name }) => name === 'stock')
  assert.doesNotMatch(JSON.stringify(fromStock), /ada@example/)
})
