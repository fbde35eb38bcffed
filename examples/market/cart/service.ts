/**
 * The cart service, which is sharded by customer over two databases.
 *
 * `shardBy` names the key of each operation. The handlers are written as for one database, except
 * for the listing, which reads every shard.
 */
import { type SqlExecutor, subscribe } from 'holdfast'
import { requirePrincipal, service, sql } from 'holdfast/services'
import { scatterGather, sharded } from 'holdfast/sharding'
import { orders } from '../orders/contract.ts'
import { authenticate } from '../user.ts'
import { cart } from './contract.ts'

const ITEMS_MAX = 1_000
const LISTED_MAX = 10

const database = sharded(sql({ migrations: new URL('./migrations/', import.meta.url) }), {
  tables: { cart_lines: 'customer_id' },
  shards: ['a', 'b'],
  buckets: 64,
})

export const cartService = service(cart, database, {
  authenticate,
  authorize: {
    add: 'authenticated',
    remove: 'authenticated',
    view: 'authenticated',
    largest: ({ principal }) => principal.isStaff,
  },
  shardBy: {
    add: ({ principal }) => principal?.id,
    remove: ({ principal }) => principal?.id,
    view: ({ principal }) => principal?.id,
    largest: 'all-shards',
  },

  handlers: {
    add: async ({ tx, input, principal, refuse }) => {
      const { id } = requirePrincipal(principal)
      await tx.query(
        `insert into cart_lines values ($1, $2, $3) on conflict (customer_id, sku)
         do update set quantity = cart_lines.quantity + excluded.quantity`,
        [id, input.sku, input.quantity],
      )
      const lines = await readLines(tx, id)
      const items = lines.reduce((sum, { quantity }) => sum + quantity, 0)
      // A refusal rolls the insert back.
      return items > ITEMS_MAX ? refuse.full({}) : { lines }
    },

    remove: async ({ tx, input, principal }) => {
      const { id } = requirePrincipal(principal)
      await tx.query('delete from cart_lines where customer_id = $1 and sku = $2', [id, input.sku])
      return { lines: await readLines(tx, id) }
    },

    view: async ({ tx, principal }) => ({
      lines: await readLines(tx, requirePrincipal(principal).id),
    }),

    largest: scatterGather({
      maxRowsPerShard: LISTED_MAX,
      scatter: async ({ tx, owned }) => {
        const { rows } = await tx.query<{ customerId: string; items: number }>(
          `select customer_id as "customerId", sum(quantity)::int as items from cart_lines
           where ${owned('customer_id')} group by 1 order by 2 desc, 1 limit ${LISTED_MAX}`,
        )
        return rows
      },
      gather: ({ rows }) => ({
        carts: rows.toSorted((one, other) => other.items - one.items).slice(0, LISTED_MAX),
      }),
    }),
  },

  subscriptions: [
    subscribe(
      orders.placed,
      async ({ tx, event }) => {
        await tx.query('delete from cart_lines where customer_id = $1', [event.customerId])
      },
      { shardBy: ({ event }) => event.customerId },
    ),
  ],
})

async function readLines(
  tx: SqlExecutor,
  customerId: string,
): Promise<{ sku: string; quantity: number }[]> {
  const { rows } = await tx.query<{ sku: string; quantity: number }>(
    'select sku, quantity from cart_lines where customer_id = $1 order by sku',
    [customerId],
  )
  return rows
}
