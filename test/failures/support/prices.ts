/**
 * A prices service that imports prices from an external price list, either with `fetch` or through
 * an edge.
 *
 * The price list is a stub, so a test can make it return any response.
 */
import assert from 'node:assert/strict'
import { withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  external,
  type Outcome,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'

const Sku = z.object({ sku: z.string() })

const list = contract('list', {
  price: query({ input: Sku, output: z.object({ cents: z.int().positive() }) }),
})

const prices = contract('prices', {
  importNaively: command({ input: Sku, idempotencyKey: ({ sku }) => sku }),
  importPrice: command({ input: Sku, idempotencyKey: ({ sku }) => sku }),
})

/** The circuit breaker is off, because every response must reach the caller in these tests. */
const toList = edge(list, { deadline: '2s', ops: { price: { breaker: false } } })

const INSERT_PRICE = 'insert into price (sku, cents) values ($1, $2)'

const pricesService = service(prices, sql({ migrations: new URL('./prices/', import.meta.url) }), {
  uses: [toList],
  handlers: {
    importNaively: withPrepare(
      async ({ input }) => fetchPrice(input.sku),
      async ({ tx, input, prepared }) => {
        await tx.query(INSERT_PRICE, [input.sku, prepared])
      },
    ),
    importPrice: withPrepare(
      async ({ input, call }) => (await call(toList.price, input)).cents,
      async ({ tx, input, prepared }) => {
        await tx.query(INSERT_PRICE, [input.sku, prepared])
      },
    ),
  },
})

/** Fetches a price without validating the response. */
async function fetchPrice(sku: string): Promise<number> {
  const response = await fetch('http://list/list/price', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sku }),
    signal: AbortSignal.timeout(2_000),
  })
  // This unchecked cast is the bug under test.
  const { cents } = (await response.json()) as { readonly cents: number }
  return Math.round(cents)
}

const pricesSystem: System = system('pricing', {
  services: [pricesService],
  external: [external(list)],
})

/** A response from the price list: its status and raw body. */
export type ListResponse = readonly [status: number, body: string]

/** The result of importing one price per response. */
export interface ImportResult {
  /** The prices in the table, by the index of their response. */
  readonly stored: Readonly<Record<string, string>>
  /** The outcome that a caller sees for each response when it calls through an edge. */
  readonly outcomes: readonly string[]
}

/** Imports one price for each of the given responses. */
export async function importPrices(
  operation: 'importPrice' | 'importNaively',
  responses: readonly ListResponse[],
): Promise<ImportResult> {
  const stored: Record<string, string> = {}
  const outcomes: string[] = []
  const { violations } = await simulate(pricesSystem, {
    seeds: 1,
    faults: [],
    allow: {
      errors: [
        { operation: 'prices.importNaively', error: /^SyntaxError/ },
        { operation: 'prices.importPrice', error: /the response does not match the contract/ },
      ],
    },
    stubs: { list: () => ({ fetch: async (request) => respond(request, responses) }) },
    workload: async (world) => {
      await world.concurrently(responses.length, async (n) => {
        await world.client(prices)[operation].outcome({ sku: String(n) })
      })
      for (const sku of responses.keys()) {
        outcomes.push(describeOutcome(await world.client(list).price.outcome({ sku: String(sku) })))
      }
    },
    finally: {
      'the table can be read': async ({ sql: read }) => {
        const rows = await read('prices')`select sku, cents::text from price order by sku::int`
        for (const row of rows) stored[String(row['sku'])] = String(row['cents'])
      },
    },
  })
  assert.deepEqual(violations, [])
  return { stored, outcomes }
}

async function respond(request: Request, responses: readonly ListResponse[]): Promise<Response> {
  const { sku } = Sku.parse(await request.json())
  const [status, body] = responses[Number(sku)] ?? [404, '']
  return new Response(body, { status, headers: { 'content-type': 'application/json' } })
}

function describeOutcome(outcome: Outcome<typeof list.price>): string {
  return 'error' in outcome ? `${outcome.kind} ${outcome.error.code}` : outcome.kind
}
