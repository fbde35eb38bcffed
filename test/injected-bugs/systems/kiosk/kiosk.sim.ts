/**
 * Customers compete for card names and limited stock while a reader pages through the sales.
 */
import type { Outcome } from 'holdfast/services'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { kiosk } from './contract.ts'

const CARDS = 6
const BUYERS = 12
const PRICES = 6
const TRIES_MAX = 60

/** The sales that the reader has seen, and whether it reached the end. Reset for each run. */
let read = { sales: new Set<string>(), isDone: false }

export const scenario: Scenario = {
  workload: async (w) => {
    read = { sales: new Set(), isDone: false }
    let isOpen = true
    const shopping = Promise.all([
      w.concurrently(CARDS, (n) => retryUntilResolved(w, () => join(w, n))),
      w.concurrently(BUYERS, (n) => buy(w, n)),
      w.concurrently(PRICES, (n) => retryUntilResolved(w, () => reprice(w, n))),
    ]).finally(() => {
      isOpen = false
    })
    await Promise.all([shopping, readAllPages(w, () => isOpen)])
  },

  always: {
    'card names are unique': async ({ sql }) => {
      const twice = await sql('kiosk')`select name from card group by name having count(*) > 1`
      return twice.length === 0
    },
    'the stock is never negative': async ({ sql }) => {
      const [stock] = await sql('kiosk')`select items from stock`
      return Number(stock?.['items']) >= 0
    },
    'the shares of a sale add up to its price': async ({ sql }) => {
      const wrong = await sql('kiosk')`
        select id from sale where cents <>
          (select coalesce(sum(part.cents), 0) from part where part.sale = sale.id)`
      return wrong.length === 0
    },
  },

  finally: {
    'the total in the books equals the total of all sales': async ({ sql }) => {
      const [sold] = await sql('kiosk')`select coalesce(sum(cents), 0)::int as cents from sale`
      const [total] = await sql('books')`select cents from total`
      return sold?.['cents'] === total?.['cents']
    },
    'the books list exactly the cards that exist': async ({ sql }) => {
      const made = await sql('kiosk')`select id from card order by id`
      const received = await sql('books')`select id from card order by id`
      return JSON.stringify(made) === JSON.stringify(received)
    },
    'the latest price is shown': async ({ sql }) => {
      const latest = await sql('kiosk')`select sku, cents from price order by sku`
      const shown = await sql('books')`select sku, cents from shown order by sku`
      return JSON.stringify(latest) === JSON.stringify(shown)
    },
    'a reader that reached the last page has seen every sale': async ({ sql }) => {
      const sales = await sql('kiosk')`select id from sale`
      return !read.isDone || sales.every((row) => read.sales.has(String(row['id'])))
    },
  },
}

/** Three customers compete for each name. */
async function join(w: WorkloadContext, n: number): Promise<Outcome<typeof kiosk.join>> {
  return w.client(kiosk).join.outcome({ id: `c${n}`, name: `n${n % 2}` })
}

async function buy(w: WorkloadContext, n: number): Promise<void> {
  await w.sleep(`${w.random.integer(600)}ms`)
  await retryUntilResolved(w, () => w.client(kiosk).buy.outcome({ id: `s${n}`, cents: 100 + n }))
}

async function reprice(w: WorkloadContext, n: number): Promise<Outcome<typeof kiosk.price>> {
  return w.client(kiosk).price.outcome({ id: `p${n}`, sku: 'tea', cents: 200 + n })
}

/** Reads pages until it gets an empty one after the kiosk has closed. */
async function readAllPages(w: WorkloadContext, isOpen: () => boolean): Promise<void> {
  let after = 0
  for (let tries = 1; tries <= 10 * TRIES_MAX; tries += 1) {
    const isLast = !isOpen()
    const page = await w.client(kiosk).page.outcome({ after })
    const sales = page.kind === 'ok' ? page.value.sales : []
    for (const { id } of sales) read.sales.add(id)
    after = sales.at(-1)?.place ?? after
    read.isDone = isLast && page.kind === 'ok' && sales.length === 0
    if (read.isDone) return
    await w.sleep('100ms')
  }
}

async function retryUntilResolved<Op>(
  w: WorkloadContext,
  send: () => Promise<Outcome<Op>>,
): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const { kind } = await send()
    if (kind === 'ok' || kind === 'refused') return
    await w.sleep('500ms')
  }
}
