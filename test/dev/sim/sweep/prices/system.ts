/** A shelf that shows the price that a catalog publishes, in which one bug can be turned on. */
import { event, subscribe } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

export type Bug = 'ignores-late-events' | 'orders-by-clock'

export const catalog = contract('catalog', {
  reprice: command({ input: z.object({ cents: z.int() }), idempotencyKey: 'from-caller' }),
  repriced: event({
    payload: z.object({ cents: z.int(), changedMs: z.number() }),
    orderingKey: () => 'price',
  }),
})

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

export function createPrices(bug?: Bug) {
  const publisher = service(catalog, database, {
    handlers: {
      reprice: async ({ tx, input: { cents }, emit }) => {
        await tx.query('update price set cents = $1', [cents])
        emit.repriced({ cents, changedMs: Date.now() })
      },
    },
  })
  const shelf = service(contract('shelf', {}), database, {
    handlers: {},
    subscriptions: [
      subscribe(catalog.repriced, async ({ tx, event: { cents, changedMs } }) => {
        if (bug === 'ignores-late-events' && Date.now() - changedMs > 2_000) return
        const condition = bug === 'orders-by-clock' ? 'where changed_ms < $2' : ''
        await tx.query(`update price set cents = $1, changed_ms = $2 ${condition}`, [
          cents,
          changedMs,
        ])
      }),
    ],
  })
  return system('prices', { services: [publisher, shelf] })
}
