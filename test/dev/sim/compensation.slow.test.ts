/**
 * Tests a chain of two compensations under injected faults, with each racing its original call.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SqlExecutor, withPrepare } from 'holdfast'
import { command, compensation, contract, edge, service, sql, system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected, findFailure } from '../../support/seeds.ts'

const Order = z.object({ id: z.string() })
const wallet = contract('wallet', {
  hold: command({ input: Order, idempotencyKey: 'from-caller' }),
  unhold: compensation('hold'),
})
const payments = contract('payments', {
  authorize: command({ input: Order, idempotencyKey: ({ id }) => id }),
  cancel: compensation('authorize'),
})
const funds = edge(wallet, { only: 'all', deadline: '2s' })
const database = sql({ migrations: new URL('./bank/migrations/', import.meta.url) })

const add =
  (ticks: number) =>
  async ({ tx }: { readonly tx: SqlExecutor }): Promise<void> => {
    await tx.query('update meter set ticks = ticks + $1', [ticks])
  }

/** With `isConditional`, the downstream call is undone only if the original committed. */
async function run(
  isConditional: boolean,
  seeds: number | readonly number[],
): Promise<SimulationResult> {
  const paymentsService = service(payments, database, {
    uses: [funds],
    handlers: {
      authorize: withPrepare(
        ({ call, input }) => call(funds.hold, input),
        async ({ tx, input }) => {
          await tx.query('insert into deposit (id, cents) values ($1, 1)', [input.id])
        },
      ),
      cancel: withPrepare(
        async ({ call, read, input }) => {
          const { rowCount } = await read((tx) =>
            tx.query('select from deposit where id = $1', [input.id]),
          )
          if (!isConditional || rowCount > 0) await call(funds.unhold, input)
        },
        async ({ tx, input }) => {
          await tx.query('delete from deposit where id = $1', [input.id])
        },
      ),
    },
  })
  const walletService = service(wallet, database, { handlers: { hold: add(1), unhold: add(-1) } })
  return simulate(system('shop', { services: [paymentsService, walletService] }), {
    seeds,
    instances: { payments: 2 },
    workload: (world) =>
      world.concurrently(10, async (index) => {
        const client = world.client(payments)
        const order = { id: `o${index}` }
        const authorizing = client.authorize.outcome(order)
        await world.sleep(`${1 + world.random.integer(30)}ms`)
        await world.retryUntilResolved(() => client.cancel.outcome(order))
        await Promise.all([
          authorizing,
          client.cancel.outcome(order),
          client.authorize.outcome(order),
        ])
      }),
    finally: {
      'nothing is held or authorized': async ({ sql: on }) => {
        assert.deepEqual(await on('wallet')`select ticks from meter`, [{ ticks: 0 }])
        assert.deepEqual(await on('payments')`select id from deposit`, [])
      },
    },
  })
}

const FAILING_SEED = 1

test('a compensation leaves no effect in either service', async () => {
  const result = await run(false, byLevel({ push: [FAILING_SEED, 2, 3], full: 12 }))

  assertProtected(result, ['crash', 'response-loss'])
})

test('undoing the downstream call only after a commit leaves funds held', async () => {
  const { violations } = await findFailure({ recorded: FAILING_SEED, searchUpTo: 12 }, (seeds) =>
    run(true, seeds),
  )

  assert.match(JSON.stringify(violations), /nothing is held or authorized/)
})
