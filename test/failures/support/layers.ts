/**
 * A chain of services in which each layer calls the next for a stock count. The last layer calls an
 * external stock service, which the test stubs.
 *
 * A naive layer uses `fetch` with a timeout and three attempts. Otherwise the layer calls through
 * an edge with the given options.
 */
import { withPrepare } from 'holdfast'
import {
  contract,
  edge,
  external,
  query,
  service,
  type Service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import type { Allow } from 'holdfast-dev/sim'
import { z } from 'zod'

const Sku = z.object({ sku: z.string() })
const Count = z.object({ count: z.int(), isDegraded: z.boolean().optional() })

const countContract = (name: string) =>
  contract(name, { count: query({ input: Sku, output: Count }) })

/** The contract of each layer and of the stock service. */
export type CountContract = ReturnType<typeof countContract>

/** The external stock service. */
export const stock: CountContract = countContract('stock')

/** The first layer, which clients call. */
export const page: CountContract = countContract('page')

/** How a layer calls the next one. */
export type CallMode = 'naive' | Parameters<typeof edge<CountContract>>[1]

const tables = sql({ migrations: new URL('./layer/', import.meta.url) })

/** Builds a chain of `count` layers that starts with `page`. */
export function buildLayers(count: 1 | 2 | 3, mode: CallMode): System {
  const contracts = [page, countContract('shelves'), countContract('depot')].slice(0, count)
  const services = contracts.map((each, index) =>
    buildLayer(each, contracts[index + 1] ?? stock, mode),
  )
  return system('layers', { services, external: [external(stock)] })
}

/**
 * The failures to expect while the stock service is down: every layer throws, and no page request
 * succeeds.
 */
export function whileStockIsDown({ services }: System): Allow {
  const error = /returned status 5\d\d|^TimeoutError/
  return {
    errors: services.map(({ name }) => ({ operation: `${name}.count`, error })),
    noResult: ['page.count'],
  }
}

function buildLayer(own: CountContract, next: CountContract, mode: CallMode): Service {
  if (mode === 'naive')
    return service(own, tables, {
      handlers: {
        count: withPrepare(
          async ({ input }) => fetchWithRetries(next['~contract'].name, input),
          ({ prepared }) => prepared,
        ),
      },
    })
  const toNext = edge(next, mode)
  return service(own, tables, {
    uses: [toNext],
    handlers: {
      count: withPrepare(
        async ({ input, call }) => call(toNext.count, input),
        ({ prepared }) => prepared,
      ),
    },
  })
}

/** The number of attempts that a naive layer makes. */
export const NAIVE_ATTEMPTS = 3

/** The timeout of each naive attempt. */
const TIMEOUT_MS = 500

async function fetchWithRetries(
  name: string,
  input: z.infer<typeof Sku>,
): Promise<z.infer<typeof Count>> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await fetchOnce(name, input)
    } catch (error) {
      if (attempt === NAIVE_ATTEMPTS) throw error
    }
  }
}

async function fetchOnce(name: string, input: z.infer<typeof Sku>): Promise<z.infer<typeof Count>> {
  const response = await fetch(`http://${name}/${name}/count`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(input),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  if (!response.ok) throw new Error(`${name} returned status ${response.status}`)
  return Count.parse(await response.json())
}

/** How long the naive cache stores a response. */
const CACHE_TTL_MS = 1_000

/** A page service that caches responses in a `Map` and fetches them again when they expire. */
export function pageWithNaiveCache(): System {
  const cache = new Map<
    string,
    { readonly found: z.infer<typeof Count>; readonly untilMs: number }
  >()
  const own = service(page, tables, {
    handlers: {
      count: withPrepare(
        async ({ input }) => {
          const cached = cache.get(input.sku)
          if (cached !== undefined && performance.now() < cached.untilMs) return cached.found
          const found = await fetchOnce('stock', input)
          cache.set(input.sku, { found, untilMs: performance.now() + CACHE_TTL_MS })
          return found
        },
        ({ prepared }) => prepared,
      ),
    },
  })
  return system('layers', { services: [own], external: [external(stock)] })
}

/** A page service that reports whether its response came from the fallback. */
export function pageWithFallback(): System {
  const toNext = edge(stock, { deadline: '1s', ops: { count: { fallback: { count: 0 } } } })
  const own = service(page, tables, {
    uses: [toNext],
    handlers: {
      count: withPrepare(
        async ({ input, call }) => {
          const outcome = await call.outcome(toNext.count, input)
          if (outcome.kind !== 'ok')
            throw new Error(`The call to stock ended as '${outcome.kind}'.`)
          return { ...outcome.value, isDegraded: outcome.degraded }
        },
        ({ prepared }) => prepared,
      ),
    },
  })
  return system('layers', { services: [own], external: [external(stock)] })
}

/** A page service with a quota per caller. */
export function pageWithQuota(quota: Parameters<typeof service>[2]['quota']): System {
  const toNext = edge(stock, {
    deadline: '2s',
    concurrency: 10_000,
    ops: { count: { retry: { maxAttempts: 1 }, breaker: false } },
  })
  const own = service(page, tables, {
    uses: [toNext],
    ...(quota === undefined ? {} : { quota }),
    handlers: {
      count: withPrepare(
        async ({ input, call }) => call(toNext.count, input),
        ({ prepared }) => prepared,
      ),
    },
  })
  return system('layers', { services: [own], external: [external(stock)] })
}
