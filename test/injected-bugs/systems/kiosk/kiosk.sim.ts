/**
 * Customers who want the same names and more than there is, and a reader who turns the pages meanwhile.
 */
import type { Outcome } from 'holdfast'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { kiosk } from './contract.ts'

const CARDS = 6
const BUYERS = 12
const PRICES = 6
const TRIES_MAX = 60

/** What the reader has read, and whether he came to the end. Each world begins with nothing. */
let read = { sales: new Set<string>(), isDone: false }

export const scenario: Scenario = {
  workload: async (w) => {
    read = { sales: new Set(), isDone: false }
    let isOpen = true
    const shopping = Promise.all([
      w.concurrently(CARDS, (n) => insist(w, () => join(w, n))),
      w.concurrently(BUYERS, (n) => buy(w, n)),
      w.concurrently(PRICES, (n) => insist(w, () => reprice(w, n))),
    ]).finally(() => {
      isOpen = false
    })
    await Promise.all([shopping, turnPages(w, () => isOpen)])
  },

  always: {
    'a name belongs to one card': async ({ sql }) => {
      const twice = await sql('kiosk')`select name from card group by name having count(*) > 1`
      return twice.length === 0
    },
    'nothing is sold that is not there': async ({ sql }) => {
      const [stock] = await sql('kiosk')`select items from stock`
      return Number(stock?.['items']) >= 0
    },
    'the shares of a sale are its price': async ({ sql }) => {
      const wrong = await sql('kiosk')`
        select id from sale where cents <>
          (select coalesce(sum(part.cents), 0) from part where part.sale = sale.id)`
      return wrong.length === 0
    },
  },

  finally: {
    'the books hold what was sold': async ({ sql }) => {
      const [sold] = await sql('kiosk')`select coalesce(sum(cents), 0)::int as cents from sale`
      const [total] = await sql('books')`select cents from total`
      return sold?.['cents'] === total?.['cents']
    },
    'the books know the cards that there are, and no other': async ({ sql }) => {
      const made = await sql('kiosk')`select id from card order by id`
      const heard = await sql('books')`select id from card order by id`
      return JSON.stringify(made) === JSON.stringify(heard)
    },
    'the latest price is shown': async ({ sql }) => {
      const latest = await sql('kiosk')`select sku, cents from price order by sku`
      const shown = await sql('books')`select sku, cents from shown order by sku`
      return JSON.stringify(latest) === JSON.stringify(shown)
    },
    'who turned all pages has read of every sale': async ({ sql }) => {
      const sales = await sql('kiosk')`select id from sale`
      return !read.isDone || sales.every((row) => read.sales.has(String(row['id'])))
    },
  },
}

/** Three cards want each name. */
async function join(w: WorkloadContext, n: number): Promise<Outcome<typeof kiosk.join>> {
  return w.client(kiosk).join.outcome({ id: `c${n}`, name: `n${n % 2}` })
}

async function buy(w: WorkloadContext, n: number): Promise<void> {
  await w.sleep(`${w.random.integer(600)}ms`)
  await insist(w, () => w.client(kiosk).buy.outcome({ id: `s${n}`, cents: 100 + n }))
}

async function reprice(w: WorkloadContext, n: number): Promise<Outcome<typeof kiosk.price>> {
  return w.client(kiosk).price.outcome({ id: `p${n}`, sku: 'tea', cents: 200 + n })
}

/** Page after page; an empty one is the last if the shop is closed. */
async function turnPages(w: WorkloadContext, isOpen: () => boolean): Promise<void> {
  let after = 0
  for (let tries = 1; tries <= 10 * TRIES_MAX; tries += 1) {
    const isLast = !isOpen()
    // oxlint-disable-next-line no-await-in-loop -- one page after another.
    const page = await w.client(kiosk).page.outcome({ after })
    const sales = page.kind === 'ok' ? page.value.sales : []
    for (const { id } of sales) read.sales.add(id)
    after = sales.at(-1)?.place ?? after
    read.isDone = isLast && page.kind === 'ok' && sales.length === 0
    if (read.isDone) return
    // oxlint-disable-next-line no-await-in-loop -- and a pause between them.
    await w.sleep('100ms')
  }
}

async function insist<Op>(w: WorkloadContext, ask: () => Promise<Outcome<Op>>): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one try after another.
    const { kind } = await ask()
    if (kind === 'ok' || kind === 'refused') return
    // oxlint-disable-next-line no-await-in-loop -- and a pause between them.
    await w.sleep('500ms')
  }
}
