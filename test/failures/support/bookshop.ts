/**
 * A bookshop whose page lists a customer's books. One service owns the orders and another owns the
 * titles.
 *
 * `joined` calls the catalog on every request. `fromReadModel` reads the titles from a local table
 * that the catalog's events update.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { withPrepare, event, subscribe } from 'holdfast'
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
import { z } from 'zod'

const Book = z.object({ isbn: z.string(), title: z.string() })
const Purchase = z.object({ id: z.string(), customer: z.string(), isbn: z.string() })
const Page = z.object({ titles: z.array(z.string()) })

/** The service that owns book titles. */
export const catalog = contract('catalog', {
  rename: command({ input: Book, idempotencyKey: ({ isbn, title }) => `${isbn} ${title}` }),
  all: query({ input: z.object({}), output: z.object({ books: z.array(Book) }) }),
  renamed: event({ payload: Book, orderingKey: ({ isbn }) => isbn }),
})

/** The service that owns purchases. */
export const orders = contract('orders', {
  buy: command({ input: Purchase, idempotencyKey: ({ id }) => id }),
  joined: query({ input: z.object({ customer: z.string() }), output: Page }),
  fromReadModel: query({ input: z.object({ customer: z.string() }), output: Page }),
})

const toCatalog = edge(catalog, { only: 'all', deadline: '1s' })

const tables = (name: string) =>
  sql({ migrations: new URL(`./bookshop/${name}/`, import.meta.url) })

const UPSERT_BOOK = `insert into book (isbn, title) values ($1, $2)
  on conflict (isbn) do update set title = excluded.title`

/** The catalog's disk. While it hangs, the catalog does not respond. */
export const disk = { hangs: false }

async function waitForDisk(): Promise<void> {
  while (disk.hangs) await sleep(100)
}

const catalogService = service(catalog, tables('catalog'), {
  handlers: {
    rename: withPrepare(waitForDisk, async ({ tx, input, emit }) => {
      await tx.query(UPSERT_BOOK, [input.isbn, input.title])
      emit.renamed(input)
    }),
    all: withPrepare(waitForDisk, async ({ tx }) => ({
      books: (await tx.query<z.infer<typeof Book>>('select isbn, title from book')).rows,
    })),
  },
})

const ordersService = service(orders, tables('orders'), {
  uses: [toCatalog],
  handlers: {
    buy: async ({ tx, input: { id, customer, isbn } }) => {
      await tx.query('insert into bought values ($1, $2, $3)', [id, customer, isbn])
    },
    joined: withPrepare(
      async ({ call }) => call(toCatalog.all, {}),
      async ({ tx, input, prepared: { books } }) => {
        const titles = new Map(books.map(({ isbn, title }) => [isbn, title]))
        const { rows } = await tx.query<{ isbn: string }>(
          'select isbn from bought where customer = $1 order by id',
          [input.customer],
        )
        return { titles: rows.map(({ isbn }) => titles.get(isbn) ?? isbn) }
      },
    ),
    fromReadModel: async ({ tx, input }) => {
      const { rows } = await tx.query<{ title: string }>(
        `select coalesce(title, isbn) as title from bought left join book using (isbn)
         where customer = $1 order by id`,
        [input.customer],
      )
      return { titles: rows.map(({ title }) => title) }
    },
  },
  subscriptions: [
    subscribe(catalog.renamed, async ({ tx, event: { isbn, title } }) => {
      await tx.query(UPSERT_BOOK, [isbn, title])
    }),
  ],
})

export const bookshop: System = system('bookshop', { services: [catalogService, ordersService] })
