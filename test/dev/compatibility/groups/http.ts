/**
 * HTTP servers and clients. Each application takes payments, and its bug charges an order twice
 * when a request is repeated.
 */
import assert from 'node:assert/strict'
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import type { Entry } from '../entry.ts'

const CHECK = 'each order is charged once'
const ORDERS = 6
const MAX_ATTEMPTS = 50
const SEEDS = [1, 2, 3] as const

const app = (file: string): URL => new URL(`../apps/http/${file}.ts`, import.meta.url)

/** Sends a request until it succeeds. */
async function post(w: WorkloadContext, program: string, order: number): Promise<void> {
  const request = {
    method: 'POST',
    path: '/charges',
    headers: { 'idempotency-key': `order-${order}` },
    body: { order },
    deadline: '5s',
  } as const
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const response = await w.request(program, request).catch(() => undefined)
    if (response?.status === 201) return
    await w.sleep('200ms')
  }
  assert.fail(`order ${order} was never accepted`)
}

/** Sends the orders to `program`, and reads the charges of the program named `ledger`. */
function createScenario(program: string, programs: NonNullable<Scenario['programs']>): Scenario {
  return {
    programs,
    workload: async (w) => w.concurrently(ORDERS, async (order) => post(w, program, order)),
    finally: {
      [CHECK]: async ({ sql }) => {
        const rows = await sql('ledger')`select order_id from charges order by 1`
        const expected = Array.from({ length: ORDERS }, (_, order) => order)
        assert.deepEqual(
          rows.map((row) => row['order_id']),
          expected,
        )
      },
    },
  }
}

const SCHEMA = new URL('../apps/http/schema.sql', import.meta.url)

function server(name: string, file: string, uses: string): Entry {
  return {
    name,
    kind: 'Server',
    package: file,
    uses,
    bug: 'Ignores the idempotency key',
    check: CHECK,
    seeds: SEEDS,
    scenario: ({ hasBug }) =>
      createScenario('ledger', {
        ledger: { entry: app(file), schema: SCHEMA, env: hasBug ? { BUG: '1' } : {} },
      }),
  }
}

function client(name: string, file: string, uses: string): Entry {
  return {
    name,
    kind: 'HTTP client',
    ...(!['fetch', 'node-https'].includes(file) && { package: file }),
    uses,
    bug: 'Repeats a charge without its idempotency key',
    check: CHECK,
    seeds: SEEDS,
    scenario: ({ hasBug }) => ({
      ...createScenario('shop', {
        shop: { entry: app(file), database: 'ledger', env: hasBug ? { BUG: '1' } : {} },
        ledger: { entry: app('provider'), schema: SCHEMA },
      }),
      hosts: { 'api.stripe.com': 'ledger' },
    }),
  }
}

export const entries: readonly Entry[] = [
  server('Express', 'express', 'JSON bodies, `listen` with a host'),
  server('Fastify', 'fastify', 'Schemas, the logger'),
  server('Hono', 'hono', '`@hono/node-server`'),
  {
    ...server('NestJS', 'nestjs/main', 'Dependency injection, decorator metadata, path aliases'),
    package: '@nestjs/core',
  },
  client('`fetch`', 'fetch', 'Redirects, gzip, `AbortSignal.timeout`'),
  client('`node:http`, `node:https`', 'node-https', 'A keep-alive agent, socket timeouts'),
  client('axios', 'axios', 'Redirects, gzip, timeouts'),
  client('got', 'got', 'Redirects, gzip, timeouts, retries'),
  client('undici', 'undici', 'The global dispatcher, a connection limit, timeouts'),
  client('Stripe SDK', 'stripe', 'Payment intents, timeouts, retries'),
]
