/**
 * Declares the variables that `@example` comments use without defining them. This file is only
 * type-checked, and never run.
 */
import type { IncomingMessage } from 'node:http'
import type { Express } from 'express'
import type { FastifyInstance } from 'fastify'
import type { Hono } from 'hono'
import * as holdfast from 'holdfast'
import { type ProjectionReader, stream, streamHistory } from 'holdfast/event-sourcing'
import type { LeaderLease } from 'holdfast/leaders'
import { recordsQuery } from 'holdfast/reconciliation'
import * as framework from 'holdfast/services'
import type { World } from '../../../src/core/base/world/world.ts'
import type { Stub } from 'holdfast-dev/testing'
import type { Kysely } from 'kysely'
import type { Pool, PoolClient } from 'pg'
import { z } from 'zod'
import type { Bulkhead } from '../../../src/calls/policy/bulkhead.ts'
import type { CircuitBreaker } from '../../../src/calls/policy/circuit-breaker.ts'
import type { EndpointCache } from '../../../src/calls/policy/endpoint-cache.ts'
import type { RetryBudget } from '../../../src/calls/policy/retry-budget.ts'

export { after } from 'node:test'
export { beforeEach } from 'node:test'
export { createServer } from 'node:http'
export { getConnInfo } from '@hono/node-server/conninfo'
export { default as express } from 'express'
export { z }

const { command, compensation, contract, edge, query } = framework
const { event } = holdfast

// Contracts and edges

export const Order = z.object({ orderId: z.string(), cents: z.int() })
export const Charge = z.object({ orderId: z.string(), cents: z.int() })
export const Receipt = z.object({ id: z.string() })
export const Reservation = z.object({ id: z.string() })
type Order = z.infer<typeof Order>

const keyed = command({ input: Order, output: Receipt, idempotencyKey: ({ orderId }) => orderId })
const Amount = z.object({ cents: z.int() })
const Line = z.object({ id: z.string(), cents: z.int() })
const statement = query({
  input: z.object({ after: z.int() }),
  output: z.object({ lines: z.array(Line), next: z.int() }),
})

export const orders = contract('orders', {
  place: keyed,
  placed: event({ payload: Order }),
  paid: event({ payload: Order }),
  paidRecords: recordsQuery(),
})
export const payments = contract('payments', {
  authorize: keyed,
  release: compensation('authorize'),
  balance: query({ input: z.object({}), output: Amount }),
})
export const provider = contract('provider', {
  charge: command({
    input: Order,
    output: Receipt,
    refuses: { declined: z.object({}) },
    idempotencyKey: ({ orderId }) => orderId,
  }),
  statement,
})
export const deposited = event({ payload: Amount })
export const withdrawn = event({ payload: Amount })
export const bank = contract('bank', { deposited, withdrawn, history: streamHistory() })
const inventory = contract('inventory', { reserve: keyed, release: compensation('reserve') })
const ledger = contract('ledger', {
  saleRecords: recordsQuery(),
  correct: command({
    input: z.object({ orderId: z.string(), expected: z.string().optional() }),
    idempotencyKey: 'from-caller',
  }),
})

export const pay = edge(payments, { only: 'all', deadline: '3s' })
export const providerEdge = edge(provider, { only: 'all', deadline: '3s' })
export const ordersEdge = edge(orders, { only: 'all', deadline: '3s' })
export const ledgerEdge = edge(ledger, { only: 'all', deadline: '3s' })
export const stock = edge(inventory, { only: 'all', deadline: '3s' })
export const toBank = edge(bank, { only: 'all', deadline: '3s' })

// Services and systems

export declare const migrations: URL
export const database = framework.sql({ migrations })
export const account = stream('account', {
  events: [bank.deposited, bank.withdrawn],
  initial: () => ({}),
  evolve: (state) => state,
})
export const remind = holdfast.job({ name: 'remind', input: Order, run() {} })
export declare const chat: holdfast.Workflow<string, void, unknown, string>
export declare const workflows: holdfast.Holdfast['workflows']
export declare const handlers: framework.ServiceOptions<
  typeof orders,
  holdfast.SqlExecutor
>['handlers']
export declare const ordersService: framework.Service
export declare const services: readonly framework.Service[]
export declare const shop: framework.System
export declare const market: framework.System
export declare const paymentsStub: Stub<undefined>
export declare const mailer: holdfast.Dependency<Mailer>
export declare const mounted: framework.MountedSystem
export declare const world: World

// What handlers receive

export declare const tx: holdfast.SqlExecutor
export declare const read: framework.PrepareContext<
  typeof orders.place,
  holdfast.SqlExecutor
>['read']
export declare const log: holdfast.Logger
export declare const projections: ProjectionReader
export declare const lease: LeaderLease
export declare const input: { readonly token: LeaderLease['token'] }

// The state and the environment of a policy

export declare const clock: World['clock']
export declare const random: () => number
export declare const nowMs: number
export declare const budget: RetryBudget
export declare const breaker: CircuitBreaker
export declare const bulkhead: Bulkhead<object>
export declare const cache: EndpointCache
export declare const tried: ReadonlySet<string>
export declare const firstAttemptSucceeded: boolean
export declare function send(): Promise<void>
export declare function retry(): void
export declare function wake(waiting: unknown): void

// The application's own code

export declare const expressApp: Express
export declare const fastifyApp: FastifyInstance
export declare const honoApp: Hono<{ Variables: { user: object } }>
export declare const pool: Pool
export declare const pgClient: PoolClient
export declare const db: Kysely<{ report: { title: string } }>
export declare const report: { title: string }
export declare const order: Order
export declare const id: string
export declare const orderId: string
export declare const url: string
export declare const body: string
export declare const json: string
export declare const clientId: string
export declare const clientSecret: string
export declare const cents: number
export declare class Mailer {
  constructor(url?: string)
  close(): void
}
export declare class FakeMailer extends Mailer {}
export declare class Prices {
  lookUp(sku: string): number
}
export declare const PricesModule: new () => object
export declare function createShop(prices: Prices): framework.System
export declare function userOf(request: IncomingMessage): object | undefined
export declare function resolve(service: string): string
export declare function createCharge(...args: unknown[]): Promise<z.infer<typeof Receipt>>
export declare function withCurrency(old: unknown): Order
export declare function markPaid(tx: holdfast.SqlExecutor, orderId: string): Promise<void>
export declare function book(...args: unknown[]): Promise<void>
export declare function writeNextReport(lease: LeaderLease): Promise<void>
export declare function askModel(): Promise<void>
export declare function checkPayments(sql: unknown): Promise<boolean>
