/**
 * A kiosk with a small stock, and a bookkeeping service that subscribes to its cards, sales and
 * prices.
 *
 * Each line that an injected bug replaces must occur exactly once in this file.
 */
import { withPrepare, subscribe } from 'holdfast'
import { edge, service, sql, system } from 'holdfast/services'
import { books, kiosk } from './contract.ts'

/**
 * The cursor column. It is assigned while the stock row is locked, so it increases in commit order.
 */
const PLACE = 'number'
const PAGE = 3
const TILLS = 3

const toBooks = edge(books, { deadline: '2s' })

const kioskService = service(
  kiosk,
  sql({ migrations: new URL('./migrations/', import.meta.url) }),
  {
    uses: [toBooks],
    authorize: { buy: 'anyone' },
    handlers: {
      join: withPrepare(
        async () => {},
        async ({ tx, input, emit, refuse }) => {
          await tx.query('lock table card in exclusive mode')
          const { rows } = await tx.query('select 1 from card where name = $1', [input.name])
          if (rows.length > 0) return refuse.taken({})
          await tx.query('insert into card (id, name) values ($1, $2)', [input.id, input.name])
          emit.joined(input)
          return undefined
        },
      ),

      buy: async ({ tx, input, emit, refuse }) => {
        const { id, cents } = input
        const stock = await tx.query<{ items: number }>('select items from stock for update')
        const known = await tx.query('select 1 from sale where id = $1', [id])
        if (known.rows.length === 0) {
          if ((stock.rows[0]?.items ?? 0) === 0) return refuse.soldOut({})
          await tx.query('update stock set items = items - 1, sold = sold + 1')
          await tx.query('insert into sale (id, cents, number) select $1, $2, sold from stock', [
            id,
            cents,
          ])
          const share = Math.floor(cents / TILLS)
          const last = cents - share * (TILLS - 1)
          await tx.query('insert into part (sale, cents) values ($1, $2), ($1, $2), ($1, $3)', [
            id,
            share,
            last,
          ])
        }
        emit.sold({ id, cents })
        return undefined
      },

      price: async ({ tx, input, emit }) => {
        const { sku, cents } = input
        await tx.query(
          `insert into price (sku, cents) values ($1, $2)
         on conflict (sku) do update set cents = excluded.cents`,
          [sku, cents],
        )
        emit.priced({ sku, cents })
      },

      page: async ({ tx, input }) => {
        const { rows } = await tx.query<{ id: string; place: number }>(
          `select id, ${PLACE} as place from sale where ${PLACE} > $1 order by 2 limit ${PAGE}`,
          [input.after],
        )
        return { sales: rows }
      },
    },
  },
)

const booksService = service(books, sql({ migrations: new URL('./books/', import.meta.url) }), {
  handlers: {
    note: async ({ tx, input }) => {
      await tx.query('insert into card (id, name) values ($1, $2)', [input.id, input.name])
    },
  },
  subscriptions: [
    subscribe(kiosk.joined, async ({ tx, event }) => {
      await tx.query('insert into card (id, name) values ($1, $2)', [event.id, event.name])
    }),
    subscribe(kiosk.sold, async ({ tx, event }) => {
      const { rowCount } = await tx.query(
        'insert into booked (id) values ($1) on conflict do nothing',
        [event.id],
      )
      if (rowCount === 0) return
      await tx.query('update total set cents = cents + $1', [event.cents])
    }),
    subscribe(kiosk.priced, async ({ tx, event }) => {
      await tx.query(
        `insert into shown (sku, cents) values ($1, $2)
         on conflict (sku) do update set cents = excluded.cents`,
        [event.sku, event.cents],
      )
    }),
  ],
})

export const kiosks = system('kiosks', { services: [kioskService, booksService] })
