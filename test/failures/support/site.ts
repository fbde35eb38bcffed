/**
 * A site with two pages: `count` calls the stock service, and `about` uses only the site's
 * database.
 *
 * The naive site holds one of ten pooled connections for the whole request, as the middleware of
 * many frameworks does. On Holdfast, a handler makes its calls first and holds a connection only
 * during its transaction.
 */
import { withPrepare } from 'holdfast'
import {
  contract,
  edge,
  external,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import type { CustomServer } from 'holdfast-dev/sim'
import { z } from 'zod'
import { stock } from './layers.ts'

const Sku = z.object({ sku: z.string() })
const Page = z.object({ count: z.int() })

/** The contract of the site. */
export const site = contract('site', {
  count: query({ input: Sku, output: Page }),
  about: query({ input: Sku, output: Page }),
})

/** The size of the naive site's connection pool. */
const POOL_SIZE = 10

/** How long a SQL statement takes. */
const STATEMENT_MS = 2

/** The naive site, as a stub. */
export const naiveSite: CustomServer = () => {
  const waiting: (() => void)[] = []
  let free = POOL_SIZE
  const acquire = async (): Promise<void> => {
    if (free === 0) await new Promise<void>((resolve) => waiting.push(resolve))
    else free -= 1
  }
  const release = (): void => {
    const next = waiting.shift()
    if (next === undefined) free += 1
    else next()
  }
  return {
    fetch: async (request) => {
      const body = await request.text()
      await acquire()
      try {
        await sleep(STATEMENT_MS)
        if (new URL(request.url).pathname === '/site/about') return Response.json({ count: 0 })
        return await fetch('http://stock/stock/count', { method: 'POST', body })
      } finally {
        release()
      }
    },
  }
}

const sleep = async (ms: number): Promise<void> =>
  new Promise((resolve) => {
    setTimeout(resolve, ms)
  })

/** The system that uses the naive site. */
export const naiveSystem: System = system('browsing', {
  services: [],
  external: [external(site), external(stock)],
})

const toStock = edge(stock, { deadline: '1s', concurrency: 10 })

const siteService = service(site, sql({ migrations: new URL('./layer/', import.meta.url) }), {
  uses: [toStock],
  handlers: {
    count: withPrepare(
      async ({ input, call }) => call(toStock.count, input),
      ({ prepared }) => ({ count: prepared.count }),
    ),
    about: async ({ tx }) => {
      await tx.query('select 1')
      return { count: 0 }
    },
  },
})

/** The system that uses the Holdfast site. */
export const holdfastSystem: System = system('browsing', {
  services: [siteService],
  external: [external(stock)],
})
